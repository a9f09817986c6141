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
from fsspec.transaction import Transaction
from fsspec.utils import other_paths

from ..cluster import Cluster, connect
from ..errors import InTransaction
from ..session import Row
from . import content, paths
from .file import File
from .moves import Moves
from .paths import os_error
from .tree import Entry, Tree


class _Transaction(Transaction):  # type: ignore[misc]
    def __init__(self, fs: Any, **options: Any) -> None:
        super().__init__(fs, **options)
        self.pid = os.getpid()


class FileSystem(AbstractFileSystem):  # type: ignore[misc]
    """One user's tree. `target` and `name` are as in `connect`; `cluster` lends its connection.

    `url` is another name of `target`. Many of fsspec's functions take it for their own argument.
    """

    protocol = "dbos"
    root_marker = "/"
    # A cached instance would outlive its branch, or its caller's connection.
    cachable = False
    transaction_type = _Transaction

    def __init__(
        self,
        url: str | None = None,
        *,
        target: str | None = None,
        name: str | None = None,
        cluster: Cluster | None = None,
        user: str | None = None,
        branch: str | None = None,
        snapshot: str | None = None,
        **options: Any,
    ) -> None:
        super().__init__(**options)
        if url is not None and target is not None:
            raise ValueError("give either url or target, not both")
        self._session = (cluster or connect(url if target is None else target, name=name)).session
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

    def find(
        self,
        path: Any,
        maxdepth: int | None = None,
        withdirs: bool = False,
        detail: bool = False,
        **options: Any,
    ) -> Any:
        """With `withdirs` and `detail`, the keys start with a relative `path` as it is written.

        That is how pyarrow lists a directory, and it rejects a name with another beginning.
        """
        found = super().find(path, maxdepth, withdirs, detail, **options)
        written = os.fspath(path)
        if not (withdirs and detail) or written.startswith(("/", "dbos://")):
            return found
        top = self._strip_protocol(path)
        return {
            written if name == top else posixpath.join(written, posixpath.relpath(name, top)): info
            for name, info in found.items()
        }

    def _split_pattern(self, path: Any) -> tuple[str, str]:
        """A path's literal beginning and its pattern. A name that exists is no pattern."""
        path = self._strip_protocol(path)
        for above in paths.upwards(path):
            if not glob.has_magic(above) or self.exists(above):
                break
        return above, path[len(above) :]

    def _is_pattern(self, path: Any) -> bool:
        return glob.has_magic(self._split_pattern(path)[1])

    def expand_path(
        self, path: Any, recursive: bool = False, maxdepth: int | None = None, **options: Any
    ) -> list[str]:
        if maxdepth is not None and maxdepth < 1:
            raise ValueError("maxdepth must be at least 1")
        is_literal = options.pop("assume_literal", False)
        found: set[str] = set()
        for one in _as_list(path):
            beginning, rest = self._split_pattern(one)
            matches = [self._strip_protocol(one)]
            depth = maxdepth
            if glob.has_magic(rest) and not is_literal:
                matches = self.glob(glob.escape(beginning) + rest, maxdepth=maxdepth, **options)
                depth = None if maxdepth is None else maxdepth - 1
            elif recursive and not self.exists(one):
                continue
            found.update(matches)
            for match in matches if recursive and depth != 0 else []:
                found.update(self.find(match, depth, withdirs=True, **options))
        if not found:
            raise FileNotFoundError(path)
        return sorted(found)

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
        named = {self._strip_protocol(one) for one in _as_list(path)}
        depth = float("inf") if maxdepth is None else maxdepth
        for match in reversed(self.expand_path(path, maxdepth=maxdepth)):
            if recursive:
                # As in fsspec, a pattern takes one level of the depth.
                levels = depth if match in named else depth - 1
                self._remove(*self._existing(match, follow=False), levels)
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
        """Renames each match atomically. A directory moves with all that it holds."""
        is_single = not isinstance(path1, list) and not self._is_pattern(path1)
        if isinstance(path1, list) and isinstance(path2, list):
            sources = self._strip_protocol(path1)
        else:
            sources = self.expand_path(path1, maxdepth=maxdepth)
        target = self._strip_protocol(path2)
        if isinstance(path2, list):
            targets = target
        elif is_single and not self._is_destination_folder(sources[0], path2):
            targets = [target]
        elif isinstance(path1, list) or len(sources) == 1:
            targets = [posixpath.join(target, posixpath.basename(one)) for one in sources]
        else:
            top = posixpath.commonpath(sources)
            targets = [posixpath.join(target, posixpath.relpath(one, top)) for one in sources]
        pairs = list(zip(sources, self._strip_protocol(targets), strict=True))
        Moves(self.tree, merges=not is_single).run(pairs)

    def _is_destination_folder(self, source: str, target: Any) -> bool:
        if self._resolve(source, follow=False)[0] == self._resolve(target, follow=False)[0]:
            return False
        return str(target).endswith("/") or bool(self.isdir(target))

    def copy(
        self,
        path1: Any,
        path2: Any,
        recursive: bool = False,
        maxdepth: int | None = None,
        on_error: str | None = None,
        **options: Any,
    ) -> None:
        if self._only_looks_like_pattern(path1) and not isinstance(path2, list):
            path1, path2 = self._pairs(path1, path2, self.isdir(path2), recursive, maxdepth)
        super().copy(path1, path2, recursive, maxdepth, on_error, **options)

    def get(
        self, rpath: Any, lpath: Any, recursive: bool = False, *more: Any, **options: Any
    ) -> None:
        if self._only_looks_like_pattern(rpath) and not isinstance(lpath, list):
            maxdepth = options.get("maxdepth")
            rpath, lpath = self._pairs(rpath, lpath, os.path.isdir(lpath), recursive, maxdepth)
        super().get(rpath, lpath, recursive, *more, **options)

    def _only_looks_like_pattern(self, path: Any) -> bool:
        """fsspec would take the target of such a path for a directory."""
        return isinstance(path, str) and glob.has_magic(path) and not self._is_pattern(path)

    def _pairs(
        self, source: str, target: Any, is_folder: bool, recursive: bool, maxdepth: int | None
    ) -> tuple[list[str], list[str]]:
        """The sources and targets of a copy, as fsspec chooses them for a plain name."""
        sources = self.expand_path(source, recursive, maxdepth) if recursive else []
        if not recursive and not self.isdir(source):
            sources = [self._strip_protocol(source)]
        target = os.fspath(target)
        goes_inside = (is_folder or target.endswith("/")) and not source.endswith("/")
        return sources, other_paths(sources, target, exists=goes_inside) if sources else []

    def cp_file(self, path1: str, path2: str, **options: Any) -> None:
        if self.isdir(path1):
            self.makedirs(path2, exist_ok=True)
            return
        mode = self._existing(path1)[1].mode
        with (
            self.open(path1, cache_type="none") as source,
            self.open(path2, "wb", source_mode=mode, **options) as target,
        ):
            shutil.copyfileobj(source, target, content.STEP_BYTES_MAX)

    def put_file(self, lpath: Any, rpath: str, *more: Any, **options: Any) -> None:
        super().put_file(lpath, rpath, *more, source_mode=os.stat(lpath).st_mode, **options)

    def cat_file(
        self, path: str, start: int | None = None, end: int | None = None, **options: Any
    ) -> bytes:
        """Reads a range without reading ahead."""
        with self._open(path, cache_type="none") as file:
            first, stop, _ = slice(start, end).indices(file.size)
            file.seek(first)
            return bytes(file.read(max(0, stop - first)))

    def _open(self, path: str, mode: str = "rb", autocommit: bool = True, **options: Any) -> File:
        if mode != "rb" and self._intrans and self.transaction.pid != os.getpid():
            raise InTransaction("a forked process cannot join its parent's fsspec transaction")
        return File(self, self._strip_protocol(path), mode, autocommit=autocommit, **options)


def _as_list(path: Any) -> list[Any]:
    return [path] if isinstance(path, str | os.PathLike) else list(path)
