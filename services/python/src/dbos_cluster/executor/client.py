"""The submitter's side: one thread sends calls and watches the job, and one collects results."""

import atexit
import concurrent.futures
import json
import logging
import os
import secrets
import sys
import threading
import time
from collections import deque
from collections.abc import Callable
from concurrent.futures import Future
from contextlib import closing, suppress
from types import TracebackType

from psycopg.conninfo import conninfo_to_dict, make_conninfo

from ..discovery import URL_VARIABLE
from ..errors import Error, TooLarge
from ..jobs import UNFINISHED, Job, Jobs
from ..session import Row
from . import pickles
from .backlog import Backlog
from .channel import BATCH_MESSAGES_MAX, SETTINGS_VARIABLE, Channel, Envelope, retry
from .placement import choose_name
from .spool import Spool, is_reference, needs_file

CHECK_INTERVAL_S = 1.0
# Results are acknowledged together, so that a lone call needs no commit for that.
ACK_INTERVAL_S = 0.25
EXIT_WAIT_S = 2.0
RESERVED_KEYS = {
    "command",
    "script",
    "array",
    "gang",
    "tasks",
    "atomic",
    "branch",
    "isolation",
    "review",
    "serializable",
}

logger = logging.getLogger("dbos_cluster")


class Executor(concurrent.futures.Executor):
    """Made by `Cluster.executor`. It has two connections of its own. `job` holds its tasks."""

    def __init__(
        self, jobs: Jobs, max_workers: int, python: str | None, orphan_timeout_s: float, spec: Row
    ) -> None:
        if max_workers < 1 or orphan_timeout_s < 3:
            raise ValueError("max_workers must be at least 1, and orphan_timeout_s at least 3")
        if reserved := RESERVED_KEYS & spec.keys():
            raise ValueError(f"an executor's job cannot have the key {min(reserved)}")
        jobs.session.refuse_in_transaction("start an executor")
        name = choose_name(jobs.session)
        key = secrets.token_hex(32)
        self._pid = os.getpid()
        self._path = None if python else _search_path()
        self._backlog = Backlog(max_workers)
        self._outbound = Channel(jobs.session.sibling(), name, key)
        self._inbound = Channel(jobs.session.sibling(), name, key)
        settings = {
            "name": name,
            "key": key,
            "pool": jobs.pool,
            "orphan_timeout_s": orphan_timeout_s,
            "version": sys.version_info[:2],
            "path": self._path or [],
        }
        try:
            self._outbound.create()
            self.job = _submit(jobs, python, settings, spec | {"array": range(max_workers)})
        except BaseException:
            with closing(self._outbound.session), closing(self._inbound.session):
                self._outbound.drop()
            raise
        self._call_files: dict[int, bytes] = {}
        self._heartbeat_at = 0.0
        self._collector = threading.Thread(target=self._collect, daemon=True)
        self._sender = threading.Thread(target=self._run, daemon=True)
        atexit.register(self.shutdown)
        self._collector.start()
        self._sender.start()

    def submit[**P, T](self, fn: Callable[P, T], /, *args: P.args, **kwargs: P.kwargs) -> Future[T]:
        """Pickles the call at once, and raises pickle's error if that fails."""
        if self._pid != os.getpid():
            raise Error("a forked process cannot use its parent's executor; start another one")
        call = pickles.dump((fn, args, kwargs))
        if self._path is not None and (path := _search_path()) != self._path:
            # This process may have changed its directory since the tasks started.
            path = [one if one in self._path else os.path.abspath(one) for one in path]
            call = pickles.dump((pickles.run_with_path, (path, call), {}))
        future: Future[T] = Future()
        self._backlog.add(future, call)
        return future

    def shutdown(self, wait: bool = True, *, cancel_futures: bool = False) -> None:
        """Ends the job and drops the queues, once the remaining calls have ended."""
        if self._pid != os.getpid():
            return  # The executor is the parent's. Its threads may have held locks at the fork.
        self._backlog.close(cancel_futures)
        # A future's callback runs in one of these threads, which cannot wait for itself.
        if wait and threading.current_thread() not in (self._sender, self._collector):
            self._sender.join()

    def terminate(self) -> None:
        """Stops the running calls too. Unfinished futures fail with `BrokenExecutor`."""
        if self._pid == os.getpid():
            self._backlog.fail("the executor was terminated")
        self.shutdown()

    def __exit__(
        self,
        kind: type[BaseException] | None,
        error: BaseException | None,
        traceback: TracebackType | None,
    ) -> None:
        if isinstance(error, KeyboardInterrupt):
            self.terminate()
        else:
            self.shutdown()

    def _run(self) -> None:
        job = Job(self._outbound.session, self.job.pool, self.job.id)
        spool = Spool(self._outbound.session, job.pool, job.id)
        try:
            self._send(job, spool)
        except BaseException as error:
            self._backlog.fail(f"cannot send calls to job {job.id}: {error}")
        try:
            self._clean_up(job)
        except Exception as error:
            logger.warning("cannot remove the queues or the tasks of job %d: %s", job.id, error)
        self._collector.join()
        try:
            spool.remove()
            spool.remove_abandoned()
        except Exception as error:
            logger.warning("cannot remove the files of executors: %s", error)
        self._outbound.session.close()
        atexit.unregister(self.shutdown)

    def _send(self, job: Job, spool: Spool) -> None:
        if warning := retry(job.warning):
            logger.warning("job %d: %s", job.id, warning)
        check_at = 0.0
        while not self._backlog.is_finished:
            if time.monotonic() >= check_at:
                if retry(job.state) not in UNFINISHED:
                    self._backlog.fail(f"the executor's tasks have ended: {retry(job.summary)}")
                self._send_heartbeat()
                check_at = time.monotonic() + CHECK_INTERVAL_S
            calls = self._backlog.take(check_at - time.monotonic())
            large = [number for number, call in calls.items() if needs_file(call)]
            large_calls = {number: calls.pop(number) for number in large}
            self._outbound.calls.send(calls)
            for number in large:
                self._send_as_file(spool, number, large_calls.pop(number))

    def _send_heartbeat(self) -> None:
        if time.monotonic() >= self._heartbeat_at:
            self._heartbeat_at = time.monotonic() + CHECK_INTERVAL_S / 2
            self._outbound.send_heartbeat()

    def _send_as_file(self, spool: Spool, number: int, call: bytes) -> None:
        if self._backlog.is_finished:
            return
        if not spool.has_written:
            with suppress(OSError):  # The shutdown tries again, and reports an error.
                retry(spool.remove_abandoned)
        try:
            reference = spool.pack(call, "call", self._send_heartbeat)
        except TooLarge as error:
            if future := self._backlog.finish(number):
                future.set_exception(error)
            return
        self._call_files[number] = reference
        self._outbound.calls.send({number: reference})

    def _clean_up(self, job: Job) -> None:
        """An idle task exits when the queues are gone. Others are cancelled."""
        self._outbound.drop()
        try:
            retry(lambda: job.wait(EXIT_WAIT_S))
        except TimeoutError:
            retry(job.cancel)

    def _collect(self) -> None:
        queue = self._inbound.results
        spool = Spool(self._inbound.session, self.job.pool, self.job.id)
        # The results whose files are still to be read.
        unread: deque[Envelope] = deque()
        unacknowledged: list[Envelope] = []
        ack_at = 0.0

        def receive(wait_s: float = 0) -> None:
            nonlocal ack_at
            results = queue.receive(BATCH_MESSAGES_MAX, wait_s)
            for result in results:
                if is_reference(result.body):
                    unread.append(result)
                else:
                    self._resolve(spool, result.number, result.body)
            unacknowledged.extend(results)
            if unacknowledged and time.monotonic() >= ack_at:
                queue.ack(unacknowledged)
                unacknowledged.clear()
                ack_at = time.monotonic() + ACK_INTERVAL_S

        try:
            while not self._backlog.is_finished:
                if not unread:
                    receive(CHECK_INTERVAL_S)
                    continue
                result = unread.popleft()
                try:
                    outcome = spool.unpack(result.body, receive)
                except Error as error:
                    outcome = pickles.failure(error)
                spool.discard(result.body)
                self._resolve(spool, result.number, outcome)
        except BaseException as error:
            self._backlog.fail(f"cannot receive the results of job {self.job.id}: {error}")
        finally:
            self._inbound.session.close()

    def _resolve(self, spool: Spool, number: int, outcome: bytes) -> None:
        if reference := self._call_files.pop(number, None):
            spool.discard(reference)
        if future := self._backlog.finish(number):
            pickles.resolve(future, outcome)


def _search_path() -> list[str]:
    return [str(folder) for folder in sys.path]


def _submit(jobs: Jobs, python: str | None, settings: Row, spec: Row) -> Job:
    # The job's row must not hold the submitter's password.
    address = conninfo_to_dict(jobs.session.conninfo)
    url = make_conninfo("", **{k: v for k, v in address.items() if not k.endswith("password")})
    env = {URL_VARIABLE: url, **(spec.get("env") or {}), SETTINGS_VARIABLE: json.dumps(settings)}
    command = [python or sys.executable, "-u", "-m", "dbos_cluster.executor.task"]
    return jobs.submit(command, **{"name": "python", "retries": 3, **spec, "env": env})
