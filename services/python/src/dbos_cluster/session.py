"""One connection, which is the package's own or the caller's, and calls of procedures on it."""

import os
import threading
import time
from collections.abc import Iterator, Mapping
from contextlib import ExitStack, contextmanager
from datetime import datetime
from typing import Any

import psycopg
from psycopg import sql
from psycopg.conninfo import make_conninfo
from psycopg.pq import TransactionStatus
from psycopg.rows import dict_row
from psycopg.types.json import Jsonb

from .connection import OwnConnection, settings_of
from .errors import Error, InTransaction

Row = dict[str, Any]

# A statement waits no longer, so that it meets no timeout and other threads get the connection.
WAIT_S_MAX = 1.0


class Session:
    """Never commits, closes or reconfigures a connection of the caller.

    A forked child and an unpickled copy each open a connection of their own.
    """

    def __init__(
        self, target: str | psycopg.Connection[Any], settings: Mapping[str, str] | None = None
    ) -> None:
        self._may_reconnect = self._is_owner = isinstance(target, str)
        self._open_transactions = 0
        self._pid = os.getpid()
        # Held by a thread that has changed the search path for one statement.
        self._path_locks: dict[int, threading.Lock] = {}
        self._connection: psycopg.Connection[Any]
        if isinstance(target, str):
            self.conninfo = target
            self._connection = OwnConnection.open(target, dict(settings or {}))
        else:
            self.conninfo = make_conninfo(target.info.dsn, password=target.info.password or None)
            self._connection = target

    def _reconnect(self) -> None:
        old = self._connection
        new = OwnConnection.open(
            self.conninfo, old.settings if isinstance(old, OwnConnection) else {}
        )
        if self._connection is old:  # Another thread may have been faster.
            self._connection = new
        self._pid = os.getpid()

    @property
    def connection(self) -> psycopg.Connection[Any]:
        """A broken or inherited connection is replaced, but never within a transaction."""
        if self._pid != os.getpid():
            self._check_inherited()
            self._reconnect()
        elif self._connection.broken and self._may_reconnect and not self._open_transactions:
            self._reconnect()
        return self._connection

    @property
    def path_lock(self) -> threading.Lock:
        """A forked child has its own, because no thread would release the parent's."""
        return self._path_locks.setdefault(os.getpid(), threading.Lock())

    def _check_inherited(self) -> None:
        advice = "call dbos_cluster.connect() in the child"
        if not self._is_owner:
            raise Error(f"a forked process cannot use its parent's psycopg connection; {advice}")
        if not self._may_reconnect:
            raise Error(f"the connection is closed; {advice}")
        if self._open_transactions or _has_transaction(self._connection):
            raise InTransaction(f"a forked process cannot join its parent's transaction; {advice}")

    def __reduce__(self) -> tuple[object, ...]:
        self.refuse_in_transaction("pickle a connection")
        return Session, (self.conninfo, settings_of(self.connection))

    def sibling(self, *, branch: str | None = None, snapshot: str | None = None) -> Session:
        """Opens another connection with the same login, settings and current role."""
        conninfo = self.conninfo
        settings = settings_of(self.connection)
        if branch is not None:
            database = self.connection.info.dbname.partition("@")[0]
            conninfo = make_conninfo(conninfo, dbname=f"{database}@{branch}")
        if snapshot is not None:
            settings["dbos.as_of"] = snapshot
        return Session(conninfo, settings)

    def close(self) -> None:
        self._may_reconnect = False
        if self._is_owner and self._pid == os.getpid():
            self._connection.close()

    @contextmanager
    def transaction(self) -> Iterator[psycopg.Connection[Any]]:
        connection = self.connection
        pid = os.getpid()
        self._open_transactions += 1
        try:
            with ExitStack() as stack:
                # `connection.transaction()` would roll back when a child's collector frees it.
                # Only a pipeline needs it.
                if connection.pgconn.pipeline_status:
                    stack.enter_context(connection.transaction())
                else:
                    stack.enter_context(psycopg.Transaction(connection))
                try:
                    yield connection
                finally:
                    if os.getpid() != pid:
                        stack.pop_all()  # Only the parent ends its transaction.
        finally:
            self._open_transactions -= 1
        if isinstance(connection, OwnConnection) and os.getpid() == pid:
            connection.note_settings()

    @property
    def in_transaction(self) -> bool:
        """Whether the next statement would be part of an explicit transaction."""
        return _has_transaction(self.connection)

    def refuse_in_transaction(self, action: str) -> None:
        if self.in_transaction:
            raise InTransaction(
                f"cannot {action} inside a transaction; "
                "commit first, and use a connection with autocommit=True"
            )

    def rows(self, query: str | sql.Composed, *values: object) -> list[Row]:
        """Runs a statement with the parameters $1, $2 and so on. A mapping is sent as jsonb."""
        adapted = [Jsonb(dict(v)) if isinstance(v, Mapping) else v for v in values]
        with psycopg.RawCursor(self.connection, row_factory=dict_row) as cursor:
            cursor.execute(query, adapted, binary=True)
            return cursor.fetchall() if cursor.description else []

    def value(self, query: str, *values: object) -> Any:
        """The first value of the first row, or None."""
        return _first(self.rows(query, *values))

    def call_rows(self, procedure: str, /, *values: object, **options: object) -> list[Row]:
        """Calls a procedure. An option `x` that is not None becomes the argument `in_x`."""
        given = {name: value for name, value in options.items() if value is not None}
        arguments: list[sql.Composable] = [sql.SQL(f"${n + 1}") for n in range(len(values))]
        for number, name in enumerate(given, len(values) + 1):
            arguments.append(sql.Identifier(f"in_{name}") + sql.SQL(f" => ${number}"))
        query = sql.SQL("SELECT * FROM {}({})").format(
            sql.SQL(procedure), sql.SQL(", ").join(arguments)
        )
        return self.rows(query, *map(_with_zone, (*values, *given.values())))

    def call(self, procedure: str, /, *values: object, **options: object) -> Any:
        """As `call_rows`, for a procedure that returns one value."""
        return _first(self.call_rows(procedure, *values, **options))


def _with_zone(value: object) -> object:
    """In Python a naive time is local, whereas the server would read it in its own zone."""
    return value.astimezone() if isinstance(value, datetime) else value


def _has_transaction(connection: psycopg.Connection[Any]) -> bool:
    status = connection.info.transaction_status
    is_open = status in (TransactionStatus.INTRANS, TransactionStatus.INERROR)
    return is_open or not connection.autocommit


def _first(rows: list[Row]) -> Any:
    return next(iter(rows[0].values())) if rows else None


def wait_slices(timeout: float | None) -> Iterator[float]:
    """Splits a wait into those of single statements. There is at least one."""
    deadline = time.monotonic() + (float("inf") if timeout is None else timeout)
    while True:
        yield max(0.0, min(WAIT_S_MAX, deadline - time.monotonic()))
        if time.monotonic() >= deadline:
            return
