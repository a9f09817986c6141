#!/usr/bin/env python3
"""Runs the file loads and the commands of the figure `everyday` on one system.

Each line on standard input names a load. The response is one line of JSON with its operations and
seconds, and for DBOS its log entries. It has only the key `missing` if the load needs a program
that this machine lacks. At the end of the input, the servers and the data are removed.

  files      tar, clone, remove, sqlite, read, grep
  commands   run, cat, executor; on dbos-up also sandbox, sandbox-array and atomic-array

On dbos-up, `write-back LOAD` uses a mount with --write-back, and `atomic tar` and `atomic clone`
run in an atomic task. On other systems, a command is its local equivalent. It needs root.
"""

import argparse
import json
import shutil
import sys
import tempfile
from collections.abc import Callable
from contextlib import ExitStack
from dataclasses import asdict
from pathlib import Path

from everyday_commands import Commands, DbosCommands
from everyday_files import AtomicLoads, FileLoads, Inputs, Timed
from harness import TARGET, Missing, add_paths, isolate, positive, require, start
from systems import MOOSEFS_ADDRESS, SYSTEMS, BenchError, DbosUp, Programs, WriteBackMount, run

PORT = 5440

Loads = dict[str, Callable[[], Timed]]


def parse_arguments() -> argparse.Namespace:
    parser = argparse.ArgumentParser(
        description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter
    )
    parser.add_argument("system", choices=SYSTEMS)
    for name, default, text in (
        ("--files", 300, "files in the source tree"),
        ("--commits", 40, "commits of SQLite"),
        ("--calls", 10, "calls of each command"),
        ("--tasks", 50, "tasks of an array"),
    ):
        parser.add_argument(name, type=positive, default=default, help=f"{text} [{default}]")
    python = TARGET / "clients/python/bin/python"
    text = f"an interpreter that has the dependencies of dbos_cluster [{python}]"
    parser.add_argument("--python", type=Path, default=python, help=text)
    add_paths(parser)
    return parser.parse_args()


def prefixed(prefix: str, loads: Loads) -> Loads:
    return {f"{prefix} {name}": load for name, load in loads.items()}


def start_system(
    arguments: argparse.Namespace, programs: Programs, folder: Path, stack: ExitStack
) -> Loads:
    inputs = Inputs(folder / "inputs", arguments.files, arguments.commits)
    system = stack.enter_context(SYSTEMS[arguments.system](programs, folder / "system", PORT))
    files = FileLoads(system, inputs, "default")
    loads = files.changes() | files.reads()
    if not isinstance(system, DbosUp):
        return loads | Commands(system, arguments.calls, arguments.python).loads()
    write_back = stack.enter_context(WriteBackMount(system))
    loads |= prefixed("write-back", FileLoads(write_back, inputs, "write-back").changes())
    loads |= prefixed("atomic", AtomicLoads(system, inputs).loads())
    return loads | DbosCommands(system, arguments.calls, arguments.python, arguments.tasks).loads()


def serve(loads: Loads) -> None:
    for line in sys.stdin:
        name = line.strip()
        if name not in loads:
            raise BenchError(f"{name!r} is not a load; choose from {', '.join(loads)}")
        try:
            response = asdict(loads[name]())
        except Missing as lack:
            response = {"missing": str(lack)}
        print(json.dumps(response), flush=True)


def main() -> None:
    arguments = parse_arguments()
    programs = Programs(arguments.dbos.resolve(), arguments.peers.resolve())
    isolate(arguments)
    require(programs, arguments.system, SYSTEMS[arguments.system])
    if not shutil.which("git"):
        raise Missing("the loads need git")
    run("ip", "address", "add", f"{MOOSEFS_ADDRESS}/32", "dev", "lo")
    with ExitStack() as stack:
        scratch = tempfile.TemporaryDirectory(prefix="everyday-", dir=arguments.scratch)
        folder = Path(stack.enter_context(scratch)).resolve()
        serve(start_system(arguments, programs, folder, stack))


if __name__ == "__main__":
    start(main)
