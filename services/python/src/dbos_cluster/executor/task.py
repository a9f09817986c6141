"""The program of an executor's task: it passes calls to the interpreter, and sends the outcomes."""

import json
import os
import sys
import time
from collections import deque

from ..discovery import default_conninfo
from ..errors import Error, TaskDied, TooLarge
from ..jobs import Job
from ..session import Session
from . import pickles
from .channel import LEASE_S, QUEUE_IS_GONE, SETTINGS_VARIABLE, Channel, Envelope, change_lease
from .interpreter import Interpreter
from .spool import Spool, is_reference

# A task leases about this much work at once, so that short calls share their commits.
BATCH_S = 0.1
BATCH_CALLS_MAX = 64
DELIVERIES_MAX = 3


class Orphaned(Exception):
    """The submitter's heartbeats have stopped."""


class Supervisor:
    def __init__(
        self, channel: Channel, spool: Spool, interpreter: Interpreter, orphan_timeout_s: float
    ) -> None:
        self._channel = channel
        self._spool = spool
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
        if call.message.deliveries > DELIVERIES_MAX:
            return pickles.failure(TaskDied(f"{DELIVERIES_MAX} tasks died while running the call"))
        if call.message.deliveries > 1 or is_reference(call.body):
            self._flush()  # If this call kills its task, no other call shares the blame.
        extended_at = time.monotonic()

        def keep_alive() -> None:
            nonlocal extended_at
            self._flush()  # A slow call must not hold up the rest of its batch.
            self._check_submitter()
            if time.monotonic() - extended_at > LEASE_S / 5:
                change_lease(call.message.extend)
                extended_at = time.monotonic()

        try:
            self._interpreter.start(self._spool.unpack(call.body, keep_alive))
        except Error as error:
            return pickles.failure(error)
        while (outcome := self._interpreter.outcome(2 * BATCH_S)) is None:
            keep_alive()
        try:
            return self._spool.pack(outcome, "result", keep_alive)
        except TooLarge as error:
            return pickles.failure(error)

    def _flush(self) -> None:
        """Sends the outcomes, and returns the unstarted calls to the queue."""
        self._channel.results.send({call.number: outcome for call, outcome in self._ended})
        self._channel.calls.ack(call for call, _ in self._ended)
        self._ended.clear()
        while self._unstarted:
            change_lease(self._unstarted.popleft().message.release)

    def _check_submitter(self) -> None:
        if time.monotonic() - self._checked_at < self._orphan_timeout_s:
            return
        progress = self._channel.progress()
        if progress == self._progress:
            raise Orphaned
        self._progress, self._checked_at = progress, time.monotonic()


def main() -> None:
    settings = json.loads(os.environ.pop(SETTINGS_VARIABLE))
    major, minor = settings["version"]
    if (major, minor) != sys.version_info[:2]:
        sys.exit(
            f"{sys.executable} is not Python {major}.{minor}, which the submitter's pickles need"
        )
    sys.path[:0] = settings["path"]
    channel = Channel(Session(default_conninfo()), settings["name"], settings["key"])
    job = Job(channel.session, settings["pool"], int(os.environ["DBOS_JOB_ID"]))
    spool = Spool(channel.session, job.pool, job.id)
    interpreter = Interpreter()
    try:
        Supervisor(channel, spool, interpreter, settings["orphan_timeout_s"]).serve()
    except QUEUE_IS_GONE:
        # The executor has shut down, perhaps before this task stored its last result.
        if spool.has_written:
            spool.remove()
    except Orphaned:
        print("the submitter is silent, so its executor ends", file=sys.stderr)
        try:
            spool.remove()
        finally:
            channel.drop()
            job.cancel()
    finally:
        interpreter.stop()


if __name__ == "__main__":
    main()
