"""Carries the calls and outcomes that are too large for a message, as files of the cluster.

The message then holds a reference: the file's name and its SHA-256. The message's signature
therefore covers the file too. The files are private, so the readers of a shared tree cannot see
them.

Each executor has a folder that is named after its job. The submitter removes a call's files when
it has the outcome, and the folder at the end. A crash of the submitter and all tasks leaves the
folder of a job that has ended, which the user's next executor removes.
"""

import errno
import hashlib
import re
import secrets
from collections.abc import Callable
from contextlib import suppress
from functools import cached_property, partial
from typing import TYPE_CHECKING

import psycopg

from ..errors import Error, TooLarge
from ..session import Session
from .channel import retry

if TYPE_CHECKING:
    from ..files import FileSystem

ROOT = "/.dbos-executors"
# With its header, such a body fits into a message of 1 MiB.
BODY_BYTES_MAX = (1 << 20) - 1024
STEP_BYTES = 4 << 20
# No pickle begins with this.
REFERENCE = b"@"
IS_ACTIVE = """SELECT count(*) > 0 FROM sched.job
    WHERE pool = $1::int4 AND job_id = $2::int8 AND finished_at IS NULL"""


def needs_file(body: bytes) -> bool:
    return len(body) > BODY_BYTES_MAX


def is_reference(packed: bytes) -> bool:
    return packed.startswith(REFERENCE)


class Spool:
    """A transfer calls its `keep_alive` between steps, so that it may take any time."""

    def __init__(self, session: Session, pool: int, job_id: int) -> None:
        self._session = session
        self._folder = f"{ROOT}/{pool}.{job_id}"
        self.has_written = False

    @cached_property
    def _files(self) -> FileSystem:
        # Importing fsspec would slow the start of every task.
        from ..cluster import Cluster

        return Cluster(self._session, 0).files()

    def pack(self, body: bytes, subject: str, keep_alive: Callable[[], None]) -> bytes:
        """Returns the body itself, or a reference. Raises `TooLarge` if no file takes the body."""
        if not needs_file(body):
            return body
        self.has_written = True
        try:
            return retry(partial(self._write, body, keep_alive))
        except (OSError, psycopg.Error) as error:
            size = f"the pickled {subject} has {len(body):,} bytes"
            raise TooLarge(f"{size}, and cannot be stored in {self._folder}: {error}") from error

    def _write(self, body: bytes, keep_alive: Callable[[], None]) -> bytes:
        name, digest = secrets.token_hex(16), hashlib.sha256()
        with self._files.open(f"{self._folder}/{name}", "wb", source_mode=0o600) as file:
            for start in range(0, len(body), STEP_BYTES):
                keep_alive()
                step = body[start : start + STEP_BYTES]
                file.write(step)
                digest.update(step)
        return REFERENCE + f"{name} {len(body)} {digest.hexdigest()}".encode()

    def _parse(self, reference: bytes) -> tuple[str, int, str]:
        name, size, digest = reference.removeprefix(REFERENCE).decode().split()
        return f"{self._folder}/{name}", int(size), digest

    def unpack(self, packed: bytes, keep_alive: Callable[[], None]) -> bytes:
        """Raises `Error` if the file is missing or has changed."""
        if not is_reference(packed):
            return packed
        path, size, expected = self._parse(packed)
        steps, digest = [], hashlib.sha256()
        try:
            for start in range(0, size, STEP_BYTES):
                keep_alive()
                steps.append(retry(partial(self._read, path, start)))
                digest.update(steps[-1])
        except OSError as error:
            raise Error(f"cannot read the executor's file: {error}") from error
        if digest.hexdigest() != expected:
            raise Error(f"the executor's file {path} has changed")
        return b"".join(steps)

    def _read(self, path: str, start: int) -> bytes:
        return bytes(self._files.cat_file(path, start, start + STEP_BYTES))

    def discard(self, packed: bytes) -> None:
        """Removes the file of a reference. After an error, it goes with the folder."""
        if is_reference(packed):
            with suppress(OSError, psycopg.Error):
                self._files.rm_file(self._parse(packed)[0])

    def remove(self) -> None:
        """Removes this executor's folder."""
        if retry(self._has_files):
            retry(partial(self._remove, self._folder))

    def remove_abandoned(self) -> None:
        """Removes the folders of the user's jobs that have ended."""
        if not retry(self._has_files) or not self._files.isdir(ROOT):
            return
        for folder in self._files.ls(ROOT, detail=False):
            job = re.fullmatch(r"(-?\d{1,9})\.(\d{1,18})", folder.removeprefix(f"{ROOT}/"))
            if job and not self._session.value(IS_ACTIVE, int(job[1]), int(job[2])):
                self._remove(folder)

    def _has_files(self) -> bool:
        """False on a cluster without the file system."""
        return bool(self._session.value("SELECT to_regclass('fs.tree') IS NOT NULL"))

    def _remove(self, folder: str) -> None:
        try:
            self._files.rm(folder, recursive=True)
        except OSError as error:
            # Another process removes the folder too, or still writes and will remove it.
            if error.errno not in (None, errno.ENOENT, errno.ENOTEMPTY):
                raise
