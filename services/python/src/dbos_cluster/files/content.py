"""Reads and writes the blocks of localized and parallel files."""

import errno

from . import paths
from .tree import Entry, Kind, Tree

# The limits of one call of a procedure.
STEP_BYTES_MAX = 4 << 20
STEP_BLOCKS_MAX = 1023


def _step(entry: Entry) -> int:
    return min(STEP_BYTES_MAX // entry.block_size, STEP_BLOCKS_MAX) * entry.block_size


def read(tree: Tree, path: str, entry: Entry, start: int, end: int) -> bytes:
    """Holes read as zeros. Fails if the file was replaced or cut, rather than mix two files."""
    end = min(end, entry.size)
    if start >= end:
        return b""
    procedure = "dbfs_read_parallel" if entry.kind == Kind.PARALLEL else "dbfs_read"
    query = f"SELECT * FROM {procedure}($1, $2, $3, $4, $5, $6)"
    content = bytearray(end - start)
    for offset in range(start, end, _step(entry)):
        with paths.os_errors(path):
            rows = tree.rows(query, *paths.split(path), offset, min(_step(entry), end - offset))
        for block in rows[1:]:
            position = block["block_no"] * block["block_size"] - start
            data = block["data"][max(0, -position) : len(content) - position]
            position = max(0, position)
            content[position : position + len(data)] = data
    current = tree.lookup(path)
    if current is None or current.file_id != entry.file_id or current.size < end:
        raise paths.os_error(errno.ESTALE, path)
    return bytes(content)


def append(tree: Tree, path: str, entry: Entry, data: bytes, end: int) -> int:
    """Returns the new size. Fails if the file has become shorter than `end`, as by a rollback."""
    procedure = "dbfs_write_parallel" if entry.kind == Kind.PARALLEL else "dbfs_write"
    for offset in range(0, len(data), _step(entry)):
        piece = data[offset : offset + _step(entry)]
        size = tree.call(procedure, path, None, piece)
        # None: a parallel file has taken the name.
        if size is None or size < end + len(piece):
            raise paths.os_error(errno.ESTALE, path)
        end = size
    return end
