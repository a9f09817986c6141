"""An open file. New content goes to a partial file, which takes the name at the end."""

import errno
import os
import posixpath
from collections.abc import Iterator
from contextlib import contextmanager, suppress
from typing import Any

import psycopg
from fsspec.spec import AbstractBufferedFile

from ..errors import Error
from . import content, paths
from .paths import os_error
from .tree import Entry, Kind, Tree


class File(AbstractBufferedFile):  # type: ignore[misc]
    """A forked child may read. What the parent was writing, only the parent stores or discards."""

    DEFAULT_BLOCK_SIZE = content.STEP_BYTES_MAX

    def __init__(
        self,
        fs: Any,
        path: str,
        mode: str,
        parallel: bool = False,
        source_mode: int | None = None,
        **options: Any,
    ) -> None:
        """`source_mode` is the mode of the original of a copy. If that is private, so is this."""
        self._pid = os.getpid()
        self._permissions = None
        if source_mode is not None and not source_mode & 0o044:
            self._permissions = source_mode & 0o700
        self._end = 0  # the size after the last piece that this object has appended
        self._tree: Tree = fs.tree
        self._target, entry = self._tree.resolve(path)
        self._partial: str | None = None
        _check_mode(path, entry, mode, options["autocommit"])
        if entry is None or mode == "wb":
            entry = self._create(mode, Kind.PARALLEL if parallel else Kind.LOCALIZED)
        self._entry = entry
        super().__init__(fs, path, mode, **(options | {"size": entry.size}))
        if mode == "ab":
            self.loc = entry.size

    def _create(self, mode: str, kind: Kind) -> Entry:
        self._tree.make_directories(posixpath.dirname(self._target))
        if mode != "ab":
            self._partial = paths.hidden(self._target)
            return self._tree.create(self._partial, kind, is_partial=True)
        try:
            return self._tree.create(self._target, kind)
        except FileExistsError:
            if entry := self._tree.lookup(self._target):  # Another appender was faster.
                return entry
            raise

    def _fetch_range(self, start: int, end: int) -> bytes:
        return content.read(self._tree, self._target, self._entry, start, end)

    @property
    def _is_inherited(self) -> bool:
        return self._pid != os.getpid()

    def write(self, data: Any) -> int:
        if self._is_inherited:
            raise Error(f"a forked process cannot write to its parent's open file {self.path}")
        return int(super().write(data))

    def flush(self, force: bool = False) -> None:
        if not self._is_inherited:
            super().flush(force)

    def _upload_chunk(self, final: bool = False) -> None:
        with self._discarding_on_error():
            path = self._partial or self._target
            data = self.buffer.getvalue()
            self._end = content.append(self._tree, path, self._entry, data, self._end)
        if final and self.autocommit:
            self.commit()

    def commit(self) -> None:
        if self._partial and not self._is_inherited:
            with self._discarding_on_error():
                replace = self.mode == "wb"
                self._tree.publish(
                    self._partial, self._target, self._end, self._permissions, replace=replace
                )
            self._partial = None

    def discard(self) -> None:
        self.closed = True
        if self._partial and not self._is_inherited:
            # This must not hide the error that has led here.
            with suppress(OSError, psycopg.Error):
                self._tree.delete(self._partial)
            self._partial = None

    @contextmanager
    def _discarding_on_error(self) -> Iterator[None]:
        try:
            yield
        except BaseException:
            self.discard()
            raise

    def __exit__(self, kind: type[BaseException] | None, *details: object) -> None:
        if kind and self._partial:
            self.discard()
        self.close()


def _check_mode(path: str, entry: Entry | None, mode: str, autocommit: bool) -> None:
    if mode not in ("rb", "wb", "xb", "ab"):
        raise ValueError(f"mode {mode} is not supported; use r, w, x or a")
    if mode == "ab" and not autocommit:
        raise ValueError("fsspec's transactions cannot append; use Cluster.transaction")
    if entry is None and mode == "rb":
        raise os_error(errno.ENOENT, path)
    if entry and mode == "xb":
        raise os_error(errno.EEXIST, path)
    if entry and not entry.is_file:
        raise os_error(errno.EISDIR if entry.is_directory else errno.EINVAL, path)
