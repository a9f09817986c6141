"""The submitter's unfinished calls. Futures are resolved outside the lock, as callbacks run."""

import itertools
import threading
import time
from collections import deque
from concurrent.futures import BrokenExecutor, Future
from typing import Any

# Beyond two calls per task, the window holds as many as have ended in this time.
WINDOW_S = 0.5
WINDOW_EXTRA_MAX = 1000


class Backlog:
    def __init__(self, tasks: int) -> None:
        self._tasks = tasks
        self._changed = threading.Condition()
        self._numbers = itertools.count()
        self._waiting: deque[tuple[Future[Any], bytes]] = deque()
        self._sent: dict[int, Future[Any]] = {}
        self._recent_ends: deque[float] = deque(maxlen=WINDOW_EXTRA_MAX)
        self._is_closed = False
        self._failure: str | None = None

    def add(self, future: Future[Any], call: bytes) -> None:
        with self._changed:
            if self._failure is not None:
                raise BrokenExecutor(self._failure)
            if self._is_closed:
                raise RuntimeError("cannot schedule new futures after shutdown")
            self._waiting.append((future, call))
            self._changed.notify()

    @property
    def is_finished(self) -> bool:
        with self._changed:
            return self._is_closed and not self._waiting and not self._sent

    def _can_send(self) -> bool:
        while self._recent_ends and self._recent_ends[0] < time.monotonic() - WINDOW_S:
            self._recent_ends.popleft()
        return bool(self._waiting) and len(self._sent) < 2 * self._tasks + len(self._recent_ends)

    def take(self, timeout: float) -> dict[int, bytes]:
        """Waits for calls that fit into the window, and marks their futures as running."""
        calls = {}
        with self._changed:
            self._changed.wait_for(lambda: self._can_send() or self.is_finished, timeout)
            while self._can_send():
                future, call = self._waiting.popleft()
                if future.set_running_or_notify_cancel():
                    number = next(self._numbers)
                    self._sent[number], calls[number] = future, call
        return calls

    def finish(self, number: int) -> Future[Any] | None:
        """Returns the future for the caller to resolve, or None if none waits."""
        with self._changed:
            if future := self._sent.pop(number, None):
                self._recent_ends.append(time.monotonic())
                self._changed.notify()
            return future

    def close(self, cancel: bool) -> None:
        cancelled: deque[tuple[Future[Any], bytes]] = deque()
        with self._changed:
            self._is_closed = True
            if cancel:
                cancelled, self._waiting = self._waiting, cancelled
            self._changed.notify()
        for future, _ in cancelled:
            future.cancel()
            future.set_running_or_notify_cancel()

    def fail(self, reason: str) -> None:
        """Fails all unfinished futures and all later submissions."""
        with self._changed:
            if self.is_finished:
                return
            self._is_closed, self._failure = True, reason
            futures = list(self._sent.values())
            futures += [f for f, _ in self._waiting if f.set_running_or_notify_cancel()]
            self._sent.clear()
            self._waiting.clear()
            self._changed.notify()
        for future in futures:
            future.set_exception(BrokenExecutor(reason))
