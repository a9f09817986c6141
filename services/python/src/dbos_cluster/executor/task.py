"""The program of an executor's task: it passes calls to the interpreter, and sends the outcomes."""

import json
import os
import sys
import time
from collections import deque
from collections.abc import Callable
from functools import cached_property
from typing import TYPE_CHECKING

from ..discovery import default_conninfo, default_login
from ..errors import Error, TaskDied, TooLarge
from . import libpq, pickles
from .channel import (
    LEASE_S,
    QUEUE_IS_GONE,
    SETTINGS_VARIABLE,
    Channel,
    Envelope,
    Statements,
    has_sqlstate,
    is_reference,
    needs_file,
    retry,
)
from .interpreter import Interpreter

if TYPE_CHECKING:
    from ..session import Session
    from .spool import Spool

# A task leases about this much work at once, so that short calls share their commits.
BATCH_S = 0.1
BATCH_CALLS_MAX = 64
DELIVERIES_MAX = 3


class Orphaned(Exception):
    """The submitter's heartbeats have stopped."""


class Extras:
    """What few tasks need: files for large bodies, and the job. Its first use imports psycopg."""

    def __init__(self, pool: int, job_id: int) -> None:
        self._pool = pool
        self._job_id = job_id
        self._spool: Spool | None = None

    @cached_property
    def session(self) -> Session:
        from ..session import Session

        return retry(lambda: Session(default_conninfo()))

    def _open_spool(self) -> Spool:
        if self._spool is None:
            from .spool import Spool

            self._spool = Spool(self.session, self._pool, self._job_id)
        return self._spool

    def unpack(self, body: bytes, keep_alive: Callable[[], None]) -> bytes:
        return self._open_spool().unpack(body, keep_alive) if is_reference(body) else body

    def pack(self, body: bytes, keep_alive: Callable[[], None]) -> bytes:
        return self._open_spool().pack(body, "result", keep_alive) if needs_file(body) else body

    @property
    def has_written(self) -> bool:
        return self._spool is not None and self._spool.has_written

    def remove_files(self) -> None:
        self._open_spool().remove()

    def cancel_job(self) -> None:
        from ..jobs import Job

        Job(self.session, self._pool, self._job_id).cancel()


class Supervisor:
    def __init__(
        self,
        channel: Channel[Statements],
        extras: Extras,
        interpreter: Interpreter,
        orphan_timeout_s: float,
    ) -> None:
        self._channel = channel
        self._extras = extras
        self._interpreter = interpreter
        self._orphan_timeout_s = orphan_timeout_s
        self._unstarted: deque[Envelope] = deque()
        self._ended: list[tuple[Envelope, bytes]] = []
        self._progress = channel.progress()
        self._checked_at = time.monotonic()

    def serve(self) -> None:
        limit = 1
        while True:
            self._check_submitter()
            if not self._unstarted:
                self._unstarted.extend(self._channel.calls.receive(limit, wait_s=1))
            start, count = time.monotonic(), 0
            while self._unstarted and time.monotonic() - start < 2 * BATCH_S:
                call = self._unstarted.popleft()
                outcome = self._run(call)
                self._ended.append((call, outcome))
                count += 1
            fitting = int(count * BATCH_S / max(time.monotonic() - start, 1e-6))
            limit = max(1, min(fitting, 2 * limit, BATCH_CALLS_MAX))
            if self._ended and not self._unstarted:
                self._unstarted.extend(self._channel.exchange(self._ended, limit))
                self._ended.clear()
            else:
                self._flush()

    def _run(self, call: Envelope) -> bytes:
        if call.deliveries > DELIVERIES_MAX:
            return pickles.failure(TaskDied(f"{DELIVERIES_MAX} tasks died while running the call"))
        if call.deliveries > 1 or is_reference(call.body):
            self._flush()  # If this call kills its task, no other call shares the blame.
        extended_at = time.monotonic()

        def keep_alive() -> None:
            nonlocal extended_at
            self._flush()  # A slow call must not hold up the rest of its batch.
            self._check_submitter()
            if time.monotonic() - extended_at > LEASE_S / 5:
                self._channel.calls.extend(call)
                extended_at = time.monotonic()

        try:
            self._interpreter.start(self._extras.unpack(call.body, keep_alive))
        except Error as error:
            return pickles.failure(error)
        while (outcome := self._interpreter.outcome(2 * BATCH_S)) is None:
            keep_alive()
        try:
            return self._extras.pack(outcome, keep_alive)
        except TooLarge as error:
            return pickles.failure(error)

    def _flush(self) -> None:
        """Sends the outcomes, and returns the unstarted calls to the queue."""
        self._channel.results.send({call.number: outcome for call, outcome in self._ended})
        self._channel.calls.ack(call.receipt for call, _ in self._ended)
        self._ended.clear()
        while self._unstarted:
            self._channel.calls.release(self._unstarted.popleft())

    def _check_submitter(self) -> None:
        if time.monotonic() - self._checked_at < self._orphan_timeout_s:
            return
        progress = self._channel.progress()
        if progress == self._progress:
            raise Orphaned
        self._progress, self._checked_at = progress, time.monotonic()


def _serve(
    channel: Channel[Statements], extras: Extras, interpreter: Interpreter, orphan_timeout_s: float
) -> None:
    try:
        Supervisor(channel, extras, interpreter, orphan_timeout_s).serve()
    except Orphaned:
        print("the submitter is silent, so its executor ends", file=sys.stderr)
        try:
            extras.remove_files()
        finally:
            channel.drop()
            extras.cancel_job()
    except Exception as error:
        if not has_sqlstate(error, QUEUE_IS_GONE):
            raise
        # The executor has shut down, perhaps before this task stored its last result.
        if extras.has_written:
            extras.remove_files()


def main() -> None:
    settings = json.loads(os.environ.pop(SETTINGS_VARIABLE))
    major, minor = settings["version"]
    if (major, minor) != sys.version_info[:2]:
        sys.exit(
            f"{sys.executable} is not Python {major}.{minor}, which the submitter's pickles need"
        )
    sys.path[:0] = settings["path"]
    extras = Extras(settings["pool"], int(os.environ["DBOS_JOB_ID"]))
    # The child starts first, so it has no copy of the connection.
    interpreter = Interpreter()
    try:
        library = libpq.load()
        session = libpq.Connection(library, *default_login()) if library else extras.session
        channel = Channel[Statements](session, settings["name"], settings["key"])
        _serve(channel, extras, interpreter, settings["orphan_timeout_s"])
    finally:
        interpreter.stop()


if __name__ == "__main__":
    main()
