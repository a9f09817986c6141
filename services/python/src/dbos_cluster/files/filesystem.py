"""The fsspec file system behind `dbos://`."""

import errno
import glob
import os
import posixpath
import shutil
from contextlib import suppress
from datetime import datetime
from typing import Any

from fsspec.spec import AbstractFileSystem

from ..cluster import Cluster, connect
from ..session import Row
from . import content, paths
from .file import File
from .paths import os_error
from .tree import Entry, Tree


class FileSystem(AbstractFileSystem):  # type: ignore[misc]
    """One user's tree. `url` and `name` are as in `connect`; `cluster` lends its connection."""

    protocol = "dbos"
    root_marker = "/"
    # A cached instance would outlive its branch, or its caller's connection.
    cachable = False

    def __init__(
        self,
        url: str | None = None,
        *,
        name: str | None = None,
        cluster: Cluster | None = None,
        user: str | None = None,
        branch: str | None = None,
        snapshot: str | None = None,
        **options: Any,
    ) -> None:
        super().__init__(**options)
        self._session = (cluster or connect(url, name=name)).session
        if branch is not None or snapshot is not None:
            self._session = self._session.sibling(branch=branch, snapshot=snapshot)
        self._tree = Tree(self._session, user)

    @property
    def tree(self) -> Tree:
        if not self._tree.is_committed:
            self._tree = Tree(self._session, self._tree.user)
        return self._tree

    @classmethod
    def _strip_protocol(cls, path: Any) -> Any:
        if isinstance(path, list):
            return [cls._strip_protocol(one) for one in path]
        return posixpath.normpath("/" + os.fspath(path).removeprefix("dbos://").lstrip("/"))

    def _resolve(self, path: str, *, follow: bool = True) -> tuple[str, Entry | None]:
        return self.tree.resolve(self._strip_protocol(path), follow=follow)

    def _existing(self, path: str, *, follow: bool = True) -> tuple[str, Entry]:
        resolved, entry = self._resolve(path, follow=follow)
        if entry is None:
            raise os_error(errno.ENOENT, path)
        return resolved, entry

    def _describe(self, path: str, entry: Entry, *, is_listing: bool = False) -> Row:
        info: Row = {"name": path, "islink": entry.is_link}
        if entry.is_link:
            info["destination"] = self.tree.link_target(entry)
            with suppress(OSError):
                target = self._existing(path)[1]
                # Recursive operations must not descend through a link.
                entry = entry if is_listing and target.is_directory else target
        return info | {
            "type": "directory" if entry.is_directory else "file" if entry.is_file else "other",
            "size": entry.size,
            "ino": entry.file_id,
            "mtime": entry.modified_at.timestamp() if entry.modified_at else 0.0,
        }

    def info(self, path: str, **options: Any) -> Row:
        return self._describe(self._strip_protocol(path), self._existing(path, follow=False)[1])

    def exists(self, path: str, **options: Any) -> bool:
        """Unlike fsspec's default, this does not take a lost connection for a missing file."""
        return self._resolve(path, follow=False)[1] is not None

    def ls(self, path: str, detail: bool = True, **options: Any) -> list[Any]:
        path = self._strip_protocol(path)
        resolved, entry = self._existing(path)
        if not entry.is_directory:
            return [self.info(path) if detail else path]
        children = {
            posixpath.join(path, child.name.translate(paths.FROM_STORED)): child
            for child in self.tree.children(resolved)
            if not paths.is_hidden(child.name)
        }
        if not detail:
            return list(children)
        return [self._describe(name, child, is_listing=True) for name, child in children.items()]

    def created(self, path: str) -> datetime | None:
        return self._existing(path)[1].created_at

    def modified(self, path: str) -> datetime | None:
        return self._existing(path)[1].modified_at

    def mkdir(self, path: str, create_parents: bool = True, **options: Any) -> None:
        if not create_parents:
            self._existing(self._parent(path))
        self.makedirs(path)

    def makedirs(self, path: str, exist_ok: bool = False) -> None:
        resolved, entry = self._resolve(path)
        if entry and not (exist_ok and entry.is_directory):
            raise os_error(errno.EEXIST, path)
        self.tree.make_directories(resolved)

    def rmdir(self, path: str) -> None:
        resolved, entry = self._existing(path, follow=False)
        if not entry.is_directory:
            raise os_error(errno.ENOTDIR, path)
        if self.tree.children(resolved):
            raise os_error(errno.ENOTEMPTY, path)
        self._remove(resolved, entry, depth=0)

    def rm_file(self, path: str) -> None:
        resolved, entry = self._existing(path, follow=False)
        if entry.is_directory:
            raise os_error(errno.EISDIR, path)
        self._remove(resolved, entry, depth=0)

    def rm(
        self, path: str | list[str], recursive: bool = False, maxdepth: int | None = None
    ) -> None:
        """Removes a symbolic link itself, and never what it points to."""
        for match in reversed(self.expand_path(path)):
            if recursive:
                depth = float("inf") if maxdepth is None else maxdepth
                self._remove(*self._existing(match, follow=False), depth)
            else:
                self.rm_file(match)

    def _remove(self, path: str, entry: Entry, depth: float) -> None:
        if path == "/":
            raise os_error(errno.EBUSY, path)
        for child in self.tree.children(path) if entry.is_directory else []:
            if depth < 1:
                raise os_error(errno.ENOTEMPTY, path)
            self._remove(posixpath.join(path, child.name), child, depth - 1)
        self.tree.delete(path)
        self.tree.touch_parents(path, path)

    def mv(
        self,
        path1: Any,
        path2: Any,
        recursive: bool = False,
        maxdepth: int | None = None,
        **options: Any,
    ) -> None:
        """Renames one file or directory atomically. Lists and patterns are copied and removed."""
        if isinstance(path1, list) or glob.has_magic(str(path1)) or maxdepth is not None:
            super().mv(path1, path2, recursive, maxdepth, **options)
            return
        source, entry = self._existing(path1, follow=False)
        if source == self._strip_protocol(path2):
            return
        if str(path2).endswith("/") or self.isdir(path2):
            path2 = posixpath.join(path2, posixpath.basename(source))
        target, _ = self._resolve(path2, follow=False)
        self.tree.make_directories(posixpath.dirname(target))
        self.tree.rename(source, target, replace=not entry.is_directory)

    def cp_file(self, path1: str, path2: str, **options: Any) -> None:
        if self.isdir(path1):
            self.makedirs(path2, exist_ok=True)
            return
        with (
            self.open(path1, cache_type="none") as source,
            self.open(path2, "wb", **options) as target,
        ):
            shutil.copyfileobj(source, target, content.STEP_BYTES_MAX)

    def cat_file(
        self, path: str, start: int | None = None, end: int | None = None, **options: Any
    ) -> bytes:
        """Reads a range without reading ahead."""
        with self._open(path, cache_type="none") as file:
            first, stop, _ = slice(start, end).indices(file.size)
            file.seek(first)
            return bytes(file.read(max(0, stop - first)))

    def _open(self, path: str, mode: str = "rb", autocommit: bool = True, **options: Any) -> File:
        return File(self, self._strip_protocol(path), mode, autocommit=autocommit, **options)
