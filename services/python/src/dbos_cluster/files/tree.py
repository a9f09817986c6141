"""The names in one user's tree.

Common errors are found by a lookup, because a failed statement would abort the caller's
transaction. The procedures check again. All methods but `resolve` take resolved paths.
"""

import errno
import os
import posixpath
import secrets
import stat
from collections.abc import Iterator
from contextlib import contextmanager, suppress
from dataclasses import dataclass
from datetime import datetime
from enum import IntEnum
from typing import Any

from ..session import Row, Session
from . import paths
from .paths import os_error

BLOCK_SIZE_DEFAULT = 65536
LINKS_MAX = 40

_ENTRIES = """SELECT name, kind, file_id, size, block_size, mode, created_at, modified_at
    FROM directory WHERE home = $1 AND user_name = $2 AND parent = $3"""
_FINDS_PUBLIC = """SELECT
    to_regclass('directory') IS NOT DISTINCT FROM to_regclass('public.directory')
    AND to_regclass('fs_user') IS NOT DISTINCT FROM to_regclass('public.fs_user')"""
_SET_PATH = "SELECT set_config('search_path', $1, true)"


class Kind(IntEnum):
    DIRECTORY = 0
    LOCALIZED = 1
    PARALLEL = 2


@dataclass(frozen=True)
class Entry:
    """A row of the table `directory`."""

    name: str
    kind: int
    file_id: int
    size: int = 0
    block_size: int = BLOCK_SIZE_DEFAULT
    mode: int | None = None
    created_at: datetime | None = None
    modified_at: datetime | None = None

    @property
    def is_directory(self) -> bool:
        return self.kind == Kind.DIRECTORY

    @property
    def is_file(self) -> bool:
        return not self.is_directory and (self.mode is None or stat.S_ISREG(self.mode))

    @property
    def is_link(self) -> bool:
        return stat.S_ISLNK(self.mode or 0)


class Tree:
    def __init__(self, session: Session, user: str | None) -> None:
        """Opens a user's tree. The default user is that of `dbos fs`, and is created if needed."""
        self.session = session
        self._finds_public: bool = session.value(_FINDS_PUBLIC)
        own = session.value(
            "SELECT CASE WHEN to_regclass('fs.access') IS NULL THEN 'dbos' "
            "ELSE current_user::text END"
        )
        self.user: str = user or own
        query = "SELECT home, block_size FROM fs_user WHERE user_name = $1"
        rows = self._rows(query, self.user)
        # A rollback may undo the creation of the user, so such a tree must not be cached.
        self.is_committed = not session.in_transaction
        if not rows and self.user == own:
            with self._in_public():
                session.call("dbfs_create_user", own, secrets.randbits(62), BLOCK_SIZE_DEFAULT)
            rows = self._rows(query, self.user)
        if not rows:
            raise OSError(errno.ENOENT, "No such user of the file system", self.user)
        self.home: int = rows[0]["home"]
        self.block_size: int = rows[0]["block_size"]

    @contextmanager
    def _in_public(self) -> Iterator[None]:
        """The procedures find their tables through the search path, which may lack `public`."""
        if self._finds_public:
            yield
            return
        with self.session.path_lock:
            # Without autocommit, this begins the caller's transaction, so the block cannot commit.
            before = self.session.value("SELECT current_setting('search_path')")
            with self.session.transaction():
                self.session.value(_SET_PATH, "public")
                yield
                self.session.value(_SET_PATH, before)

    def _rows(self, query: str, *values: object) -> list[Row]:
        with self._in_public():
            return self.session.rows(query, *values)

    def rows(self, query: str, *values: object) -> list[Row]:
        """Runs a query whose first two parameters are the home and the user."""
        return self._rows(query, self.home, self.user, *values)

    def call(self, procedure: str, path: str, *values: object) -> Any:
        """Calls a procedure on an existing entry."""
        return self._call(procedure, path, *paths.split(path), *values)

    def _call(self, procedure: str, subject: str, *values: object) -> Any:
        with paths.os_errors(subject), self._in_public():
            return self.session.call(procedure, self.home, self.user, *values)

    def lookup(self, path: str) -> Entry | None:
        if path == "/":
            return Entry("", Kind.DIRECTORY, -1)
        rows = self.rows(f"{_ENTRIES} AND name = $4", *paths.split(path))
        return Entry(**rows[0]) if rows else None

    def children(self, path: str) -> list[Entry]:
        rows = self.rows(f"{_ENTRIES} ORDER BY name", path.translate(paths.TO_STORED))
        return [Entry(**row) for row in rows]

    def link_target(self, link: Entry) -> str:
        query = "SELECT data FROM localized_file WHERE home = $1 AND file_id = $2 ORDER BY block_no"
        blocks = self._rows(query, self.home, link.file_id)
        return os.fsdecode(b"".join(block["data"] for block in blocks))

    def resolve(self, path: str, *, follow: bool = True) -> tuple[str, Entry | None]:
        """Follows symbolic links, the last only if `follow`. The result need not exist."""
        entry = self.lookup(path)
        if entry and not (follow and entry.is_link):
            return path, entry
        resolved, names, links = "/", path.split("/"), 0
        while names:
            name = names.pop(0)
            if len(os.fsencode(name)) > paths.NAME_BYTES_MAX:
                raise os_error(errno.ENAMETOOLONG, path)
            candidate = posixpath.normpath(posixpath.join(resolved, name))
            entry = self.lookup(candidate)
            if entry and entry.is_link and (names or follow):
                if (links := links + 1) > LINKS_MAX:
                    raise os_error(errno.ELOOP, path)
                target = self.link_target(entry)
                names[:0] = target.split("/")
                resolved = "/" if target.startswith("/") else resolved
            else:
                resolved = candidate
        return resolved, entry

    def create(self, path: str, kind: Kind, *, is_partial: bool = False) -> Entry:
        entry = Entry(paths.split(path)[1], kind, secrets.randbits(63), block_size=self.block_size)
        procedure = "fs.create_partial" if is_partial else "dbfs_create"
        self._call(
            procedure, path, *paths.destination(path), int(kind), entry.file_id, self.block_size
        )
        return entry

    def make_directories(self, path: str) -> None:
        entry = self.lookup(path)
        if entry is None:
            self.make_directories(posixpath.dirname(path))
            with suppress(FileExistsError):  # Another client was faster.
                self.create(path, Kind.DIRECTORY)
            self.touch_parents(path, path)
        elif not entry.is_directory:
            raise os_error(errno.ENOTDIR, path)

    def touch_parents(self, first: str, second: str) -> None:
        """Updates the directories' times, unless that would lock them until a later commit."""
        if not self.session.in_transaction:
            self._call("fs.touch_paths", first, paths.split(first)[0], paths.split(second)[0])

    def rename(self, source: str, target: str, *, replace: bool) -> None:
        old = paths.hidden(target)
        if not replace:
            self.call("dbfs_rename", source, *paths.destination(target))
        elif self.call("dbfs_replace", source, *paths.destination(target), paths.split(old)[1]):
            self.delete(old)
        self.touch_parents(source, target)

    def publish(
        self, partial: str, target: str, size: int, permissions: int | None, *, replace: bool
    ) -> None:
        """Renames a partial file of `size` bytes. It keeps the attributes of what it replaces."""
        old = paths.hidden(target)
        old_name = paths.split(old)[1] if replace else None
        destination = paths.destination(target)
        if self.call("fs.publish_partial", partial, *destination, old_name, size, permissions):
            self.delete(old)
        self.touch_parents(partial, target)

    def delete(self, path: str) -> None:
        """Deletes a file or an empty directory. A large file is hidden, then cut in steps."""
        if not self.call("dbfs_delete", path):
            hidden = paths.hidden(path)
            self.rename(path, hidden, replace=False)
            if entry := self.lookup(hidden):
                self._empty(entry.file_id, path)
                is_parallel = entry.kind == Kind.PARALLEL
                self.call("dbfs_delete_parallel" if is_parallel else "dbfs_delete", hidden)
        self._collect_detached(path)

    def _empty(self, inode: int, subject: str) -> None:
        while not self._call("fs.shrink", subject, inode, None, 0):
            pass

    def _collect_detached(self, subject: str) -> None:
        """Frees files that a deletion has only detached, such as sparse ones."""
        if self.session.in_transaction or not self.rows(f"{_ENTRIES} LIMIT 1", "~"):
            return
        while rows := self.rows("SELECT * FROM fs.collect($1, $2)"):
            for row in rows:
                if row["is_large"]:
                    self._empty(row["inode"], subject)
