"""The child process that runs a task's calls. Outcomes use a socket, and never standard output."""

import multiprocessing
from contextlib import suppress
from multiprocessing.connection import Connection

from ..errors import TaskDied
from . import pickles


class Interpreter:
    def __init__(self) -> None:
        self._fork()

    def _fork(self) -> None:
        # Forking is safe, because the supervisor has one thread and runs no code of the user.
        context = multiprocessing.get_context("fork")
        self._pipe, child_end = context.Pipe()
        self._process = context.Process(target=self._serve, args=(child_end,))
        self._process.start()
        child_end.close()

    def _serve(self, pipe: Connection) -> None:
        self._pipe.close()
        with suppress(EOFError, ConnectionError):
            while True:
                pipe.send_bytes(pickles.run(pipe.recv_bytes()))

    def start(self, call: bytes) -> None:
        if not self._process.is_alive():
            self._fork()
        with suppress(ConnectionError):  # `outcome` reports the death.
            self._pipe.send_bytes(call)

    def outcome(self, timeout: float) -> bytes | None:
        """None if the call is still running after `timeout` seconds."""
        with suppress(EOFError, OSError):
            if self._pipe.poll(timeout):
                return self._pipe.recv_bytes()
            if self._process.is_alive():
                return None
        self.stop()
        code = self._process.exitcode or 0
        cause = f"was killed by signal {-code}" if code < 0 else f"exited with code {code}"
        return pickles.failure(TaskDied(f"the process that ran the call {cause}"))

    def stop(self) -> None:
        self._pipe.close()
        self._process.join(0.5)
        self._process.kill()
        self._process.join()
