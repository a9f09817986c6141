"""The cluster's files through fsspec, without a mount.

`tree` finds and changes names, `content` reads and writes blocks, and `moves` plans renames.
`filesystem` and `file` adapt them to fsspec. Like `dbos fs`, they ignore modes and file locks. No
listing is cached.
"""

from .filesystem import FileSystem

__all__ = ["FileSystem"]
