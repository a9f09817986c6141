"""Gives one application a cluster of its own, for submit_spark.py and submit_ray.py.

A run has three kinds of process. The master and the driver, which is the application, run beside
the launcher. The executors are the replicas of a service, so the scheduler replaces each lost one
and leaves the others alone. In a gang, one lost member would stop them all.

Every process runs under tether.py, which cleans up if the launcher cannot.
"""

import argparse
import contextlib
import json
import os
import re
import secrets
import shutil
import signal
import socket
import subprocess
import sys
import tempfile
import time
from collections.abc import Callable
from pathlib import Path
from typing import IO, NoReturn

import tether

HERE = Path(__file__).resolve().parent
STOP_SIGNALS = (signal.SIGINT, signal.SIGTERM, signal.SIGHUP)
MASTER_TIMEOUT_S = 120
CHECK_INTERVAL_S = 2
FAILURES_MAX = 3
LOG_LINES = 20
MEMORY_MIB_MIN = 2048
# The exit code of `dbos` for a service that does not exist.
NOT_FOUND = 4


class LaunchError(Exception):
    """A failure outside the application."""


def positive(text: str) -> int:
    if not text.isdecimal() or int(text) == 0:
        raise argparse.ArgumentTypeError(f"{text!r} is not a positive whole number")
    return int(text)


def mebibytes(text: str) -> int:
    size = re.fullmatch(r"([0-9]+)([MG])", text.upper())
    if size is None:
        raise argparse.ArgumentTypeError(f"{text!r} is not a size such as 4G or 2500M")
    memory_mib = int(size[1]) * (1024 if size[2] == "G" else 1)
    if memory_mib < MEMORY_MIB_MIN:
        raise argparse.ArgumentTypeError(f"an executor needs at least {MEMORY_MIB_MIN}M")
    return memory_mib


def argument_parser(description: str | None) -> argparse.ArgumentParser:
    parser = argparse.ArgumentParser(description=description, allow_abbrev=False)
    parser.add_argument(
        "--executors", type=positive, default=2, metavar="N", help="their number (default: 2)"
    )
    parser.add_argument(
        "--cpus", type=positive, default=1, metavar="N", help="processors of each (default: 1)"
    )
    parser.add_argument(
        "--memory",
        type=mebibytes,
        default="2G",
        dest="memory_mib",
        metavar="SIZE",
        help="memory of each (default: 2G)",
    )
    parser.add_argument(
        "--address",
        default=gang_address() or "127.0.0.1",
        metavar="HOST",
        help="where the workers reach this machine (default: 127.0.0.1; in a gang, its worker's)",
    )
    parser.add_argument(
        "application", nargs=argparse.PARSER, help="a Python file, followed by its arguments"
    )
    return parser


def gang_address() -> str | None:
    if "DBOS_GANG_PEERS" not in os.environ:
        return None
    peers = os.environ["DBOS_GANG_PEERS"].split(",")
    own_peer = peers[int(os.environ["DBOS_GANG_RANK"])]
    return own_peer.rpartition(":")[0]


def try_dbos(*arguments: str) -> subprocess.CompletedProcess[str]:
    return subprocess.run(
        ["dbos", *arguments],
        stdin=subprocess.DEVNULL,
        capture_output=True,
        text=True,
        errors="replace",
        check=False,
    )


def dbos(*arguments: str) -> str:
    result = try_dbos(*arguments)
    if result.returncode != 0:
        raise LaunchError(result.stderr.strip())
    return result.stdout


def require_worker(cpus: int, memory_mib: int) -> None:
    """Without this check, the application would wait for an executor for ever."""
    for line in dbos("job", "workers", "--json").splitlines():
        worker = json.loads(line)
        fits = worker["cpus"] >= cpus and worker["memory"] >= memory_mib << 20
        if fits and worker["state"] == "ready":
            return
    raise LaunchError(
        f"no worker has room for --cpus {cpus} and --memory {memory_mib}M: see `dbos job workers`"
    )


def keeps_failing(job_id: int) -> bool:
    """Lost and drained workers do not count, and neither do the old failures of a long run."""
    query = f"""
        SELECT attempt FROM sched.attempt
        WHERE pool = 0 AND job_id = {job_id} AND finished_at > now() - interval '5 minutes'
          AND cause IN ('exit', 'signal', 'not_started', 'out_of_memory')"""
    failures = try_dbos("sql", "--json", "-c", query).stdout.splitlines()
    return len(failures) >= FAILURES_MAX


def listen(address: str) -> socket.socket:
    try:
        return socket.create_server((address, 0), backlog=socket.SOMAXCONN)
    except OSError as error:
        raise LaunchError(f"cannot listen on --address {address}: {error.strerror}") from error


def last_lines(log: str) -> str:
    return "\n".join(log.splitlines()[-LOG_LINES:])


class Run:
    """One application with its master and its executors."""

    def __init__(self, framework: str, options: argparse.Namespace) -> None:
        if shutil.which("dbos") is None:
            raise LaunchError("dbos is missing: put it in PATH")
        if not Path(options.application[0]).is_file():
            raise LaunchError(f"the application {options.application[0]} is not a file")
        require_worker(options.cpus, options.memory_mib)
        self.options = options
        self.name = f"{framework}-{secrets.token_hex(4)}"
        # The tethers' connections stay in the backlog, and Linux resets them when this closes.
        self.lifeline = listen(options.address)
        with listen(options.address) as probe:
            self.master_port: int = probe.getsockname()[1]
        self.master_log = tempfile.TemporaryFile("w+", errors="replace")
        self.processes: list[subprocess.Popen[bytes]] = []

    def execute(self, master: list[str], executor: list[str], driver: list[str]) -> int:
        """Runs the three commands, and returns the driver's exit code."""
        try:
            master_process = self.start_here(master, self.master_log)
            self.await_master(master_process)
            driver_process = self.start_here(driver, None)
            self.start_executors(executor)
            while True:
                with contextlib.suppress(subprocess.TimeoutExpired):
                    return tether.exit_code(driver_process.wait(CHECK_INTERVAL_S))
                self.check_master(master_process)
                self.check_executors()
        finally:
            self.stop()

    def tethered(self, command: list[str], *flags: str) -> list[str]:
        port = str(self.lifeline.getsockname()[1])
        script = str(HERE / "tether.py")
        return [sys.executable, script, *flags, self.name, self.options.address, port, *command]

    def start_here(self, command: list[str], log: IO[str] | None) -> subprocess.Popen[bytes]:
        # In its own session, the tether outlives a signal to the launcher's process group.
        process = subprocess.Popen(
            self.tethered(command), stdout=log, stderr=log, start_new_session=True
        )
        self.processes.append(process)
        return process

    def await_master(self, master: subprocess.Popen[bytes]) -> None:
        """A driver or an executor that comes too early would wait many seconds to try again."""
        deadline = time.monotonic() + MASTER_TIMEOUT_S
        while time.monotonic() < deadline:
            self.check_master(master)
            with socket.socket() as probe:
                if probe.connect_ex((self.options.address, self.master_port)) == 0:
                    return
            time.sleep(0.02)
        self.fail_with_master_log(f"the master did not listen within {MASTER_TIMEOUT_S} s")

    def start_executors(self, command: list[str]) -> None:
        dbos(
            "service",
            "create",
            self.name,
            f"--replicas={self.options.executors}",
            f"--cpus={self.options.cpus}",
            f"--memory={self.options.memory_mib}M",
            "--",
            *self.tethered(command, "--replica"),
        )
        print(f"the executors are the service {self.name}", file=sys.stderr, flush=True)

    def check_master(self, master: subprocess.Popen[bytes]) -> None:
        if master.poll() is not None:
            self.fail_with_master_log(f"the master ended with code {master.returncode}")

    def fail_with_master_log(self, problem: str) -> NoReturn:
        self.master_log.seek(0)
        raise LaunchError(f"{problem}:\n{last_lines(self.master_log.read())}")

    def check_executors(self) -> None:
        listing = try_dbos("service", "list", self.name, "--json")
        if listing.returncode == NOT_FOUND:
            raise LaunchError(
                f"the service {self.name} was removed, by a user or by an executor that could not "
                f"reach this machine at {self.options.address}: see --address"
            )
        # Another failure, such as a failover, lists no replica and does not end the run.
        replicas = [json.loads(line) for line in listing.stdout.splitlines()]
        none_runs = all(replica["state"] != "running" for replica in replicas)
        if none_runs and any(keeps_failing(replica["job_id"]) for replica in replicas):
            logs = try_dbos("service", "logs", self.name)
            output = f"{last_lines(logs.stdout)}\n{last_lines(logs.stderr)}".strip()
            raise LaunchError(f"the executors keep failing:\n{output}")

    def stop(self) -> None:
        for number in STOP_SIGNALS:
            signal.signal(number, signal.SIG_IGN)
        for process in self.processes:
            process.terminate()
        removal = try_dbos("service", "rm", self.name, "--wait", "--timeout=30s")
        if removal.returncode not in (0, NOT_FOUND):
            print(f"cannot remove {self.name}: {removal.stderr.strip()}", file=sys.stderr)
        for process in self.processes:
            process.wait()
        tether.remove_scratch(self.name)
        self.lifeline.close()
        self.master_log.close()


def main(submit: Callable[[], int]) -> NoReturn:
    """Exits with the code of `submit`, or with 128 plus the signal that has interrupted it."""
    for number in STOP_SIGNALS:
        # Under nohup, SIGHUP stays ignored.
        if signal.getsignal(number) != signal.SIG_IGN:
            signal.signal(number, lambda received, _frame: sys.exit(128 + received))
    try:
        sys.exit(submit())
    except LaunchError as error:
        sys.exit(f"{Path(sys.argv[0]).name}: {error}")
