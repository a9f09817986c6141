"""A cluster of one node in a temporary directory, and the means to watch the examples on it."""

import contextlib
import json
import os
import re
import signal
import subprocess
import sys
import time
from collections.abc import Callable, Iterator
from pathlib import Path
from typing import Any

HERE = Path(__file__).resolve().parent
ROOT = HERE.parents[2]
EXAMPLES = ROOT / "scheduler/examples"
TIMEOUT_S = 600
# Only the processes of a run have these in their command lines.
RUN_PROCESS = re.compile(r"tether\.py|org\.apache\.spark|pyspark\.daemon|/ray/|ray::|ray\.scripts")

Row = dict[str, Any]


def wait_for(what: str, condition: Callable[[], object]) -> None:
    deadline = time.monotonic() + TIMEOUT_S
    while not condition():
        assert time.monotonic() < deadline, f"timed out waiting for {what}"
        time.sleep(0.5)


def dbos(*arguments: str | Path) -> str:
    return subprocess.check_output(
        ["dbos", *arguments], stdin=subprocess.DEVNULL, text=True, timeout=TIMEOUT_S
    )


def sql(query: str) -> list[Row]:
    return [json.loads(line) for line in dbos("sql", "--json", "-c", query).splitlines()]


def jdbc_url() -> str:
    (node,) = sql("SELECT sql_address FROM dbos.nodes")
    return f"jdbc:postgresql://{node['sql_address']}/dbos?user=dbos"


def check_totals(table: str) -> None:
    """Compares a table with what spark_sales.py must write, computed without Spark."""
    expected = []
    for shop in range(3):
        cents = [number * 7919 % 10000 for number in range(shop, 1_000_000, 3)]
        expected.append({"shop": shop, "sales": len(cents), "cents": sum(cents)})
    found = sql(f"SELECT * FROM {table} ORDER BY shop")
    assert found == expected, found


def submit_command(framework: str, *arguments: str | Path) -> list[str]:
    return [sys.executable, str(EXAMPLES / f"submit_{framework}.py"), *map(str, arguments)]


def run_processes() -> dict[int, str]:
    """The command lines of all runs' processes in the test's network namespace."""
    namespace = os.readlink("/proc/self/ns/net")
    found = {}
    for process in Path("/proc").glob("[0-9]*"):
        with contextlib.suppress(OSError):
            if os.readlink(process / "ns/net") == namespace:
                command = (process / "cmdline").read_text(errors="replace")
                if RUN_PROCESS.search(command):
                    found[int(process.name)] = command
    return found


class Testbed:
    def __init__(self, directory: Path) -> None:
        self.directory = directory
        self.scratch = directory / "tmp"
        self.mount = directory / 'Ann\'s "mount"'
        self.started: list[subprocess.Popen[bytes]] = []

    @contextlib.contextmanager
    def running(self, binary: Path) -> Iterator[None]:
        programs = self.directory / "bin"
        for folder in (programs, self.scratch, self.mount):
            folder.mkdir()
        (programs / "dbos").symlink_to(binary)
        for name in list(os.environ):
            if name.startswith(("DBOS_", "SPARK_", "PYSPARK_", "RAY_")):
                del os.environ[name]
        os.environ["PATH"] = f"{programs}:{os.environ['PATH']}"
        os.environ["XDG_DATA_HOME"] = str(self.directory / "data")
        os.environ["TMPDIR"] = str(self.scratch)
        os.chdir(self.directory)
        with contextlib.ExitStack() as cleanup:
            cleanup.callback(dbos, "down")
            dbos("up", "--nodes", "1", "--no-dashboard")
            dbos("fs", "mount", "--background", self.mount)
            cleanup.callback(dbos, "fs", "unmount", self.mount)
            cleanup.callback(self.kill_started)
            yield

    def kill_started(self) -> None:
        for process in self.started:
            process.kill()
            process.wait()
        wait_for("the end of all runs", lambda: not run_processes())

    def start(self, name: str, command: list[str], **variables: str) -> subprocess.Popen[bytes]:
        """Starts a command in its own process group. `log(name)` returns its output."""
        with open(self.directory / f"{name}.log", "wb") as log:
            process = subprocess.Popen(
                command,
                env=os.environ | variables,
                stdin=subprocess.DEVNULL,
                stdout=log,
                stderr=log,
                process_group=0,
            )
        self.started.append(process)
        return process

    def log(self, name: str) -> str:
        return (self.directory / f"{name}.log").read_text(errors="replace")

    def finish(self, name: str, process: subprocess.Popen[bytes], code: int) -> str:
        actual = process.wait(TIMEOUT_S)
        assert actual == code, f"{name} ended with {actual}:\n{self.log(name)[-5000:]}"
        return self.log(name)

    def run(self, name: str, command: list[str], code: int, **variables: str) -> str:
        return self.finish(name, self.start(name, command, **variables), code)

    @contextlib.contextmanager
    def separate_workers(self, count: int) -> Iterator[dict[int, subprocess.Popen[bytes]]]:
        """Replaces the worker of `dbos up` with workers that have one processor and an address."""
        dbos("job", "drain", "node-1")
        processes = {}
        for number in range(count):
            address = f"127.0.0.{number + 2}"
            command = ["dbos", "worker", "--cpus=1", "--memory=4G", f"--address={address}"]
            processes[address] = self.start(f"worker-{number}", command)
        ready = "SELECT worker_id, host FROM sched.worker_list WHERE state = 'ready'"
        wait_for("the workers", lambda: {row["host"] for row in sql(ready)} == set(processes))
        yield {row["worker_id"]: processes[row["host"]] for row in sql(ready)}
        for process in processes.values():
            process.send_signal(signal.SIGTERM)
            process.wait(TIMEOUT_S)
        dbos("job", "drain", "node-1", "--undo")

    def leftovers(self) -> list[object]:
        return [
            *sql("SELECT name FROM sched.service"),
            *sql("SELECT name FROM sched.job WHERE finished_at IS NULL"),
            *self.scratch.glob("spark-*"),
            *self.scratch.glob("ray*"),
            *run_processes().values(),
        ]

    def check_clean(self) -> None:
        leftovers = self.leftovers()
        assert not leftovers, leftovers
