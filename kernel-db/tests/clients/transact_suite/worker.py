"""The pytest plugin of one worker. It runs the cases that no other worker has claimed.

The workers share the folder SUITE_RESULTS. A worker claims a case by creating its log file there,
and records the outcome in a JSON file beside it. `cases.json` lists all selected cases.
"""

import hashlib
import json
import os
import sys
import time
from pathlib import Path
from typing import Any

import pytest

RESULTS = Path(os.environ["SUITE_RESULTS"])
SELECTION = json.loads((RESULTS / "selection.json").read_text())
LOCAL_HOSTS = (None, "localhost", "127.0.0.1", "::1")

_reports: list[pytest.TestReport] = []


def refuse_other_hosts(event: str, arguments: tuple[Any, ...]) -> None:
    """An audit hook that fails a case before it looks up or connects to another host."""
    if event in ("socket.getaddrinfo", "socket.gethostbyname"):
        host = arguments[0]
    elif event == "socket.connect" and isinstance(arguments[1], tuple):
        host = arguments[1][0]
    else:
        return
    if host not in LOCAL_HOSTS:
        raise RuntimeError(f"this case contacts {host}: list it in excluded.toml")


def name_of(item: pytest.Item) -> str:
    """The case's id, with the original port where a parameter holds the worker's."""
    name = item.nodeid.strip().removeprefix("tests/")
    return name.replace(f":{os.environ['PGPORT']}/", ":5432/")


def is_selected(name: str) -> bool:
    if name.partition("[")[0] in SELECTION["excluded"]:
        return False
    return SELECTION["only"] is None or name in SELECTION["only"]


def write_json(path: Path, value: object) -> None:
    """Replaces the file atomically, because the runner reads it at any time."""
    partial = path.with_suffix(f".{os.getpid()}")
    partial.write_text(json.dumps(value))
    partial.replace(path)


def run_case(item: pytest.Item) -> None:
    name = name_of(item)
    stem = RESULTS / hashlib.sha256(name.encode()).hexdigest()[:16]
    try:
        log = os.open(stem.with_suffix(".log"), os.O_WRONLY | os.O_CREAT | os.O_EXCL, 0o644)
    except FileExistsError:
        return
    for stream in (sys.__stdout__, sys.__stderr__):
        assert stream is not None
        stream.flush()
        os.dup2(log, stream.fileno())
    os.close(log)

    # This record stands if the case ends the process, or if the runner does.
    record = {"name": name, "outcome": "failed", "error": "the worker died or exceeded its time"}
    write_json(stem.with_suffix(".case"), record)
    Path("heartbeat").touch()
    _reports.clear()
    started = time.monotonic()
    # With the session as the next item, pytest tears down all fixtures except the session's.
    item.config.hook.pytest_runtest_protocol(item=item, nextitem=item.session)
    errors = [report.longreprtext for report in _reports if report.failed]
    skipped = any(report.skipped for report in _reports)
    outcome = "failed" if errors else "skipped" if skipped else "passed"
    result = {"outcome": outcome, "error": "\n".join(errors), "seconds": time.monotonic() - started}
    write_json(stem.with_suffix(".case"), record | result)


def pytest_runtest_logreport(report: pytest.TestReport) -> None:
    _reports.append(report)


def pytest_runtestloop(session: pytest.Session) -> bool:
    if session.testsfailed:
        raise session.Interrupted("some test files cannot be imported")
    items = [item for item in session.items if is_selected(name_of(item))]
    write_json(RESULTS / "cases.json", [name_of(item) for item in items])
    sys.addaudithook(refuse_other_hosts)
    for item in items:
        run_case(item)
    # Some cases leave threads behind that would block a normal exit.
    os._exit(0)
