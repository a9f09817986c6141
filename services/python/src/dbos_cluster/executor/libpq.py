"""A task's connection. It calls psycopg's own libpq, without the time that importing psycopg takes.

libpq thus still decides on hosts, TLS and logins. This module knows only the types that the
statements of `channel` use.
"""

import ctypes
import importlib.machinery
import importlib.util
import struct
from ctypes import c_char_p, c_int, c_void_p
from typing import Any

CONNECTION_OK = 0
TUPLES_OK = 2
SQLSTATE_FIELD = ord("C")
BINARY = 1
BYTEA, INT8, INT4, TEXT = 17, 20, 23, 25
CONNECTION_FAILURE = "08006"

# The result and the parameters of each function.
SIGNATURES: dict[str, tuple[Any, ...]] = {
    "PQconnectdbParams": (c_void_p, c_void_p, c_void_p, c_int),
    "PQstatus": (c_int, c_void_p),
    "PQerrorMessage": (c_char_p, c_void_p),
    "PQfinish": (None, c_void_p),
    "PQexecParams": (c_void_p, c_void_p, c_char_p, c_int, *[c_void_p] * 4, c_int),
    "PQresultStatus": (c_int, c_void_p),
    "PQresultErrorField": (c_char_p, c_void_p, c_int),
    "PQntuples": (c_int, c_void_p),
    "PQnfields": (c_int, c_void_p),
    "PQfname": (c_char_p, c_void_p, c_int),
    "PQftype": (c_int, c_void_p, c_int),
    "PQgetisnull": (c_int, c_void_p, c_int, c_int),
    "PQgetlength": (c_int, c_void_p, c_int, c_int),
    "PQgetvalue": (c_void_p, c_void_p, c_int, c_int),
    "PQclear": (None, c_void_p),
}


class DatabaseError(Exception):
    """Has a `sqlstate`, as psycopg's errors do."""

    def __init__(self, message: str, sqlstate: str) -> None:
        super().__init__(message)
        self.sqlstate = sqlstate


def load() -> ctypes.CDLL | None:
    """The libpq of the package psycopg-binary. None if psycopg was installed in another way."""
    package = importlib.util.find_spec("psycopg_binary")
    folders = list(package.submodule_search_locations or []) if package else []
    extension = importlib.machinery.PathFinder.find_spec("pq", folders)
    if extension is None or extension.origin is None:
        return None
    try:
        # The loader finds libpq's functions among the dependencies of the extension module.
        library = ctypes.CDLL(extension.origin)
        for name, (result, *parameters) in SIGNATURES.items():
            function = getattr(library, name)
            function.restype, function.argtypes = result, parameters
    except OSError, AttributeError:
        return None
    return library


class Connection:
    """For one thread. A lost connection is opened again by the next statement."""

    def __init__(self, library: ctypes.CDLL, conninfo: str, password: str | None) -> None:
        self._pq = library
        self._settings = {"dbname": conninfo, "password": password or "", "client_encoding": "UTF8"}
        self._handle = self._open()

    def _open(self) -> int:
        # Each list ends with NULL. libpq ignores an empty value.
        texts = c_char_p * (len(self._settings) + 1)
        names = texts(*(name.encode() for name in self._settings))
        values = texts(*(value.encode() for value in self._settings.values()))
        handle: int = self._pq.PQconnectdbParams(names, values, True)
        if self._pq.PQstatus(handle) != CONNECTION_OK:
            error = DatabaseError(self._message(handle), CONNECTION_FAILURE)
            self._pq.PQfinish(handle)
            raise error
        return handle

    def _message(self, handle: int) -> str:
        return str(self._pq.PQerrorMessage(handle), errors="replace").strip()

    def rows(self, query: str, *values: object) -> list[dict[str, Any]]:
        """Runs a query that casts each of its parameters $1, $2 and so on."""
        if self._pq.PQstatus(self._handle) != CONNECTION_OK:
            lost, self._handle = self._handle, self._open()
            self._pq.PQfinish(lost)
        encoded = [_encode(value) for value in values]
        count = len(values)
        data = (c_char_p * count)(*encoded)
        lengths = (c_int * count)(*map(len, encoded))
        formats = (c_int * count)(*(isinstance(value, list) for value in values))
        result = self._pq.PQexecParams(
            self._handle, query.encode(), count, None, data, lengths, formats, BINARY
        )
        try:
            if self._pq.PQresultStatus(result) != TUPLES_OK:
                code = self._pq.PQresultErrorField(result, SQLSTATE_FIELD)
                sqlstate = code.decode() if code else CONNECTION_FAILURE
                raise DatabaseError(self._message(self._handle), sqlstate)
            return self._decode(result)
        finally:
            self._pq.PQclear(result)

    def _decode(self, result: int) -> list[dict[str, Any]]:
        columns = range(self._pq.PQnfields(result))
        names = [self._pq.PQfname(result, column).decode() for column in columns]
        return [
            {names[column]: self._value(result, row, column) for column in columns}
            for row in range(self._pq.PQntuples(result))
        ]

    def _value(self, result: int, row: int, column: int) -> object:
        if self._pq.PQgetisnull(result, row, column):
            return None
        start = self._pq.PQgetvalue(result, row, column)
        data = ctypes.string_at(start, self._pq.PQgetlength(result, row, column))
        kind = self._pq.PQftype(result, column)
        if kind in (INT4, INT8):
            return int.from_bytes(data, signed=True)
        return data.decode() if kind == TEXT else data


def _encode(value: object) -> bytes:
    """A list of `bytes` or of `str`, which is not empty, is binary. Any other value is text."""
    if not isinstance(value, list):
        return str(value).encode()
    kind = TEXT if isinstance(value[0], str) else BYTEA
    # One dimension, no NULLs, the type, the length and the first index.
    parts = [struct.pack("!5i", 1, 0, kind, len(value), 1)]
    for element in value:
        data = element.encode() if kind == TEXT else element
        parts += [struct.pack("!i", len(data)), data]
    return b"".join(parts)
