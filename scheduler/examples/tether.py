"""Runs one process of a run, and stops it when the run's launcher has ended in any way.

The launcher listens on a TCP port, the lifeline, and never sends anything. The connection ends when
the launcher does, also after kill -9. Each tether then removes the run's service, so nothing
restarts the executors.

The process gets its machine's address in NODE_ADDRESS, and a scratch directory in TMPDIR.
"""

import argparse
import contextlib
import json
import os
import select
import shutil
import signal
import socket
import subprocess
import sys
import tempfile
import threading
from pathlib import Path

# Less than the five seconds after which the scheduler kills a replica.
GRACE_S = 3
CONNECT_TIMEOUT_S = 30


def exit_code(returncode: int) -> int:
    """As in a shell, a signal becomes 128 plus its number."""
    return returncode if returncode >= 0 else 128 - returncode


def remove_scratch(run: str) -> None:
    """Removes the run's scratch directories on this machine, also those of killed tasks."""
    for directory in Path(tempfile.gettempdir()).glob(f"{run}-*"):
        shutil.rmtree(directory, ignore_errors=True)


def remove_service(run: str) -> None:
    # All tethers try this, and it fails for all but the first.
    subprocess.run(["dbos", "service", "rm", run], capture_output=True, check=False)


def replica_address() -> str:
    """The `--address` of the worker that runs this replica."""
    job_id = int(os.environ["DBOS_JOB_ID"])
    query = f"SELECT host FROM sched.endpoint WHERE pool = 0 AND job_id = {job_id}"
    row = subprocess.check_output(["dbos", "sql", "--json", "-c", query])
    return str(json.loads(row)["host"])


def connect(host: str, port: int) -> socket.socket:
    lifeline = socket.create_connection((host, port), CONNECT_TIMEOUT_S)
    # A machine that loses power closes no connection. The probes notice that within two minutes.
    lifeline.setsockopt(socket.SOL_SOCKET, socket.SO_KEEPALIVE, 1)
    lifeline.setsockopt(socket.IPPROTO_TCP, socket.TCP_KEEPIDLE, 10)
    lifeline.setsockopt(socket.IPPROTO_TCP, socket.TCP_KEEPINTVL, 10)
    return lifeline


def catch_stop_signals() -> int:
    """Returns a file descriptor that becomes readable at SIGTERM or SIGINT."""
    reader, writer = os.pipe2(os.O_NONBLOCK | os.O_CLOEXEC)
    signal.set_wakeup_fd(writer)
    for number in (signal.SIGTERM, signal.SIGINT):
        signal.signal(number, lambda _number, _frame: None)
    return reader


def watch_end(process: subprocess.Popen[bytes]) -> int:
    """Returns a file descriptor that becomes readable when the process has ended."""
    # Some builds of Python, such as conda's, lack os.pidfd_open.
    reader, writer = os.pipe()

    def wait() -> None:
        process.wait()
        os.close(writer)

    threading.Thread(target=wait, daemon=True).start()
    return reader


def stop_group(process: subprocess.Popen[bytes]) -> None:
    with contextlib.suppress(ProcessLookupError):
        os.killpg(process.pid, signal.SIGTERM)
    with contextlib.suppress(subprocess.TimeoutExpired):
        process.wait(GRACE_S)
    with contextlib.suppress(ProcessLookupError):
        os.killpg(process.pid, signal.SIGKILL)
    process.wait()


def main() -> int:
    parser = argparse.ArgumentParser(description=__doc__, allow_abbrev=False)
    parser.add_argument("--replica", action="store_true", help="this is a task on a worker")
    parser.add_argument("run", help="the name of the run and of its service")
    parser.add_argument("host", help="the launcher's address")
    parser.add_argument("port", type=int, help="the lifeline's port")
    parser.add_argument("command", nargs=argparse.REMAINDER)
    options = parser.parse_args()

    try:
        lifeline = connect(options.host, options.port)
    except OSError as error:
        print(f"cannot reach the launcher at {options.host}: {error}", file=sys.stderr, flush=True)
        remove_service(options.run)
        return 1
    address = replica_address() if options.replica else options.host
    stop_signal = catch_stop_signals()
    with tempfile.TemporaryDirectory(prefix=f"{options.run}-", ignore_cleanup_errors=True) as path:
        environment = os.environ | {"NODE_ADDRESS": address, "TMPDIR": path}
        process = subprocess.Popen(options.command, env=environment, process_group=0)
        process_end = watch_end(process)
        ready, _, _ = select.select([lifeline.fileno(), stop_signal, process_end], [], [])
        stop_group(process)
    if lifeline.fileno() in ready:
        remove_scratch(options.run)
        remove_service(options.run)
    elif stop_signal in ready:
        return 0
    return exit_code(process.returncode)


if __name__ == "__main__":
    sys.exit(main())
