"""Moves files by renaming them. All renames are checked before the first one runs."""

import errno
import posixpath
from collections.abc import Iterable, Iterator

from . import paths
from .paths import os_error
from .tree import Entry, Tree


class Moves:
    """The renames of one `mv`. With `merges`, a directory may move onto an existing one."""

    def __init__(self, tree: Tree, *, merges: bool) -> None:
        self._tree = tree
        self._merges = merges
        self._renames: dict[str, tuple[str, Entry]] = {}
        self._emptied: set[str] = set()

    def run(self, pairs: Iterable[tuple[str, str]]) -> None:
        """Each pair is a source and its new path."""
        for source, target in sorted(set(self._resolved(pairs))):
            self._add(source, target)
        self._check_targets()
        # An entry leaves its directory before that directory moves.
        for source in sorted(self._renames, reverse=True):
            target, entry = self._renames[source]
            self._tree.make_directories(posixpath.dirname(target))
            self._tree.rename(source, target, replace=not entry.is_directory)
        for directory in sorted(self._emptied, reverse=True):
            self._tree.delete(directory)
            self._tree.touch_parents(directory, directory)

    def _resolved(self, pairs: Iterable[tuple[str, str]]) -> Iterator[tuple[str, str]]:
        resolve = self._tree.resolve
        for source, target in pairs:
            yield resolve(source, follow=False)[0], resolve(target, follow=False)[0]

    def _add(self, source: str, target: str) -> None:
        entry = self._tree.lookup(source)
        if entry is None:
            raise os_error(errno.ENOENT, source)
        if source == target or self._is_planned(source, target):
            return
        if source in self._renames or source in self._emptied or source in paths.upwards(target):
            raise os_error(errno.EINVAL, source)
        existing = self._tree.lookup(target)
        if existing and existing.is_directory != entry.is_directory:
            raise os_error(errno.EISDIR if existing.is_directory else errno.ENOTDIR, target)
        if not (existing and existing.is_directory):
            self._renames[source] = target, entry
            return
        if not self._merges:
            raise os_error(errno.EEXIST, target)
        self._emptied.add(source)
        for child in self._tree.children(source):
            name = child.name.translate(paths.FROM_STORED)
            self._add(posixpath.join(source, name), posixpath.join(target, name))

    def _is_planned(self, source: str, target: str) -> bool:
        """True if the rename of `source`, or of a directory above it, already has this effect."""
        return source in self._emptied or any(
            above in self._renames and self._renames[above][0] + source[len(above) :] == target
            for above in paths.upwards(source)
        )

    def _check_targets(self) -> None:
        """No rename may replace what another one has moved, or is about to move."""
        taken: set[str] = set()
        for source, (target, _) in sorted(self._renames.items(), key=lambda item: item[1][0]):
            for above in paths.upwards(target):
                if above in taken or above in self._renames or above in self._emptied:
                    message = "the target is also the source or the target of another move"
                    raise OSError(errno.EINVAL, message, source, None, target)
            taken.add(target)
