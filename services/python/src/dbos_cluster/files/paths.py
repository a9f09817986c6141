"""Paths in the forms that the procedures take, and errors in the form that Python expects."""

import errno
import os
import posixpath
import re
import secrets
from collections.abc import Iterator
from contextlib import contextmanager

import psycopg

NAME_BYTES_MAX = 255

# A byte of a name that is not UTF-8 is a surrogate in Python, and a private character in a table.
TO_STORED = {0xDC00 + byte: 0x10FF00 + byte for byte in range(128, 256)}
FROM_STORED = {stored: own for own, stored in TO_STORED.items()}

_ERRNO_BY_SQLSTATE = {
    "22023": errno.EINVAL,
    "23505": errno.EEXIST,
    "25006": errno.EROFS,
    "42501": errno.EACCES,
    "42809": errno.EISDIR,
    "58P01": errno.ENOENT,
    "58P02": errno.EEXIST,
}


def split(path: str) -> tuple[str, str]:
    """The arguments `parent` and `name` of an entry."""
    return ("", "") if path == "/" else posixpath.split(path.translate(TO_STORED))


def destination(path: str) -> tuple[str, ...]:
    """The four arguments that name a new entry."""
    return *split(posixpath.dirname(path)), *split(path)


def upwards(path: str) -> Iterator[str]:
    """An absolute path, and then each directory above it."""
    yield path
    while path != "/":
        path = posixpath.dirname(path)
        yield path


def hidden(path: str) -> str:
    """A partial file beside `path`, named so that `dbos fs put` removes it if it is abandoned."""
    parent, name = posixpath.split(path)
    return posixpath.join(parent, f".{name[: NAME_BYTES_MAX // 8]}.{secrets.token_hex(16)}.part")


def is_hidden(name: str) -> bool:
    return re.fullmatch(r"\..*\.[0-9a-f]{32}\.part", name, re.DOTALL) is not None


def os_error(number: int, path: str) -> OSError:
    return OSError(number, os.strerror(number), path)


@contextmanager
def os_errors(path: str) -> Iterator[None]:
    """Translates the file system's errors. Others, such as serialization failures, pass."""
    try:
        yield
    except psycopg.Error as error:
        code = error.sqlstate or ""
        number = int(code[2:]) if code.startswith("FS") else _ERRNO_BY_SQLSTATE.get(code)
        if number is None:
            raise
        raise OSError(number, error.diag.message_primary, path) from error
