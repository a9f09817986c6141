"""Runs the library's tests in parallel, with one pytest process for each server."""

import contextlib
import json
import os
import re
import shutil
import signal
import socket
import subprocess
import sys
import tarfile
import time
import tomllib
from collections import Counter
from pathlib import Path
from typing import TypedDict

HERE = Path(__file__).resolve().parent
# The suite's own timeout fails a case after 120 s. This one ends a worker that ignores it.
CASE_TIMEOUT_S = 300
PROGRESS_INTERVAL_S = 30
DEFAULT_PORT = re.compile(r"\b5432\b")
# The addresses at which the tests expect no server, or one that they do not use.
UNUSED_ADDRESS = re.compile(
    r"\b(?:(?:localhost|127\.0\.0\.1):(?:1|4318|5433|6432|7777|7778|26257|59999)|not:42)\b"
)


class Result(TypedDict):
    name: str
    outcome: str
    error: str


def read_list(name: str) -> dict[str, str]:
    """The entries of one of the lists in this folder, with their reasons."""
    return tomllib.loads((HERE / name).read_text())


def unpack(package: Path, folder: Path, port: int, closed_port: int) -> None:
    """Copies the tests and their settings out of the package, and changes only their addresses.

    The library itself is not copied, so the tests import the installed one.
    """
    excluded = read_list("excluded.toml")
    (folder / "tests").mkdir(parents=True)
    with tarfile.open(package) as archive:
        for member in archive:
            path = member.name.partition("/")[2]
            wanted = re.fullmatch(r"pyproject\.toml|tests/\w+\.py", path)
            if not wanted or Path(path).name in excluded:
                continue
            content = archive.extractfile(member)
            assert content is not None
            text = UNUSED_ADDRESS.sub(f"127.0.0.1:{closed_port}", content.read().decode())
            (folder / path).write_text(DEFAULT_PORT.sub(str(port), text))


class Worker:
    """A pytest process in its own process group, with its own copy of the tests."""

    def __init__(self, folder: Path, port: int, results: Path, files: list[str]) -> None:
        self.folder = folder
        self.heartbeat = folder / "heartbeat"
        self.command = [sys.executable, "-m", "pytest", "-p", "worker", "--tb=short", *files]
        # The caller's PG*, DBOS*, OTEL* and proxy variables could name other servers.
        self.environment = {
            "PATH": f"{Path(sys.executable).parent}{os.pathsep}{os.environ['PATH']}",
            "HOME": str(folder),
            "TMPDIR": str(folder / "tmp"),
            "LC_ALL": "C.UTF-8",
            "PGHOST": "127.0.0.1",
            "PGPORT": str(port),
            "PGPASSWORD": "dbos",
            "PYTHONPATH": f"{HERE}{os.pathsep}{folder}",
            "PYTHONPYCACHEPREFIX": str(results.parent / "pycache"),
            "SUITE_RESULTS": str(results),
        }
        (folder / "tmp").mkdir()
        self.start()

    def start(self) -> None:
        self.heartbeat.unlink(missing_ok=True)
        self.started = time.time()
        self.stopped = False
        with open(self.folder / "pytest.log", "w") as log:
            self.process = subprocess.Popen(
                self.command,
                cwd=self.folder,
                env=self.environment,
                stdin=subprocess.DEVNULL,
                stdout=log,
                stderr=log,
                start_new_session=True,
            )

    def stop(self) -> None:
        """Ends the process and its children. A second call sends no signal: ids are reused."""
        if not self.stopped:
            self.stopped = True
            with contextlib.suppress(ProcessLookupError):
                os.killpg(self.process.pid, signal.SIGKILL)
            self.process.wait()

    def supervise(self) -> bool:
        """Restarts the process if a case has ended or blocked it. Returns whether it has work."""
        code = self.process.poll()
        began_a_case = self.heartbeat.exists()
        active_at = self.heartbeat.stat().st_mtime if began_a_case else self.started
        if code is None and time.time() - active_at < CASE_TIMEOUT_S:
            return True
        self.stop()
        if code == 0:
            return False
        if not began_a_case:
            sys.exit(f"pytest did not start:\n{(self.folder / 'pytest.log').read_text()}")
        self.start()
        return True


def read_results(results: Path) -> dict[str, Result]:
    records = (json.loads(path.read_text()) for path in results.glob("*.case"))
    return {record["name"]: record for record in records}


def show_progress(results: Path) -> None:
    listing = results / "cases.json"
    if listing.exists():
        ended = [record for record in read_results(results).values() if "seconds" in record]
        failed = Counter(record["outcome"] for record in ended)["failed"]
        total = len(json.loads(listing.read_text()))
        print(f"{results.name}: {len(ended)} of {total} cases, {failed} failed", flush=True)


def run(
    package: Path, ports: list[int], results: Path, only: list[str] | None = None
) -> dict[str, Result]:
    """Runs all cases, or `only` some. Each case leaves its log and its outcome in `results`."""
    shutil.rmtree(results, ignore_errors=True)
    results.mkdir(parents=True)
    selection = {"excluded": list(read_list("excluded.toml")), "only": only}
    (results / "selection.json").write_text(json.dumps(selection))
    files = sorted({f"tests/{name.partition('::')[0]}" for name in only or []}) or ["tests"]

    with contextlib.ExitStack() as cleanup:
        # A bound socket that does not listen refuses connections, and reserves its port.
        closed = cleanup.enter_context(socket.socket())
        closed.bind(("127.0.0.1", 0))
        workers = []
        for port in ports:
            folder = results / f"worker-{port}"
            unpack(package, folder, port, closed.getsockname()[1])
            workers.append(Worker(folder, port, results, files))
            cleanup.callback(workers[-1].stop)
        shown_at = time.monotonic()
        while workers := [worker for worker in workers if worker.supervise()]:
            time.sleep(1)
            if time.monotonic() - shown_at >= PROGRESS_INTERVAL_S:
                shown_at = time.monotonic()
                show_progress(results)

    show_progress(results)
    records = read_results(results)
    if missing := set(json.loads((results / "cases.json").read_text())) - set(records):
        sys.exit(f"these cases did not run: {sorted(missing)}")
    return records
