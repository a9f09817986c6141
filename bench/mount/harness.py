"""What the programs share: their paths, their private namespaces and their exit codes."""

import argparse
import os
import shutil
import signal
import subprocess
import sys
from collections.abc import Callable
from pathlib import Path

from systems import BenchError, Programs, System, run

REPOSITORY = Path(__file__).resolve().parents[2]
TARGET = Path(os.environ.get("CARGO_TARGET_DIR", REPOSITORY / "target"))
NAMESPACES = ("--net", "--mount", "--pid", "--mount-proc", "--kill-child")
# EX_UNAVAILABLE of sysexits.h. paper-repro reports it as "not installed".
EXIT_MISSING = 69


class Missing(BenchError):
    """This machine lacks a right or a program."""


def positive(text: str) -> int:
    if not text.isdecimal() or int(text) == 0:
        raise argparse.ArgumentTypeError(f"{text!r} is not a positive integer")
    return int(text)


def add_paths(parser: argparse.ArgumentParser) -> None:
    for name, path, text in (
        ("--dbos", TARGET / "release/dbos", "the binary"),
        ("--peers", TARGET / "mount-tools", "the folder that mount-tools.sh has filled"),
        ("--scratch", Path("/var/tmp"), "a folder on the disk to measure"),
    ):
        parser.add_argument(name, type=Path, default=path, help=f"{text} [{path}]")
    parser.add_argument("--isolated", action="store_true", help=argparse.SUPPRESS)


def isolate(arguments: argparse.Namespace, *tools: str) -> None:
    """Restarts this program as the first process of new network, mount and process namespaces.

    When that process ends, Linux kills the others and removes the namespaces.
    """
    if arguments.isolated:
        # The first process ignores a signal that has no handler.
        for number in (signal.SIGTERM, signal.SIGHUP):
            signal.signal(number, signal.default_int_handler)
        run("ip", "link", "set", "lo", "up")
        # Workers name the folders of their sandboxes there by process id, and remove those of
        # processes that they cannot see.
        if not arguments.scratch.resolve().is_relative_to("/dev/shm"):
            run("mount", "--types=tmpfs", "tmpfs", "/dev/shm")
        return
    if os.geteuid() != 0:
        raise Missing("the benchmark creates namespaces: run it as root")
    for tool in ("unshare", "ip", "ss", *tools):
        if not shutil.which(tool):
            raise Missing(f"the benchmark needs {tool}: install iproute2 and util-linux")
    trial = subprocess.run(["unshare", *NAMESPACES, "true"], capture_output=True, text=True)
    if trial.returncode != 0:
        raise Missing(f"the benchmark cannot create namespaces: {trial.stderr.strip()}")
    python = [sys.executable, "-B", *sys.argv, "--isolated"]
    os.execvp("unshare", ["unshare", *NAMESPACES, *python])


def require(programs: Programs, name: str, system: type[System]) -> None:
    if lack := system.lacks(programs):
        raise Missing(f"{name} needs {lack}")


def start(main: Callable[[], None]) -> None:
    try:
        main()
    except (BenchError, OSError) as error:
        print(f"mount-bench: {error}", file=sys.stderr)
        sys.exit(EXIT_MISSING if isinstance(error, Missing) else 1)
    except KeyboardInterrupt:
        sys.exit(130)
