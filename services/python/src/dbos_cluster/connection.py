"""A connection that the package has opened itself."""

import os
import weakref
from typing import Any, Self

import psycopg

CURRENT_ROLE = "SELECT nullif(current_user::text, session_user::text)"

_open: "weakref.WeakSet[OwnConnection]" = weakref.WeakSet()


class OwnConnection(psycopg.Connection[Any]):
    """A forked child loses its copy of the socket, so it cannot disturb the parent."""

    # The role that SET ROLE has chosen. A child cannot ask the parent's connection for it.
    role: str | None = None

    @classmethod
    def open(cls, conninfo: str) -> Self:
        connection = cls.connect(conninfo, autocommit=True, cursor_factory=_Cursor)
        _open.add(connection)
        return connection

    def __del__(self, *unused: Any) -> None:
        """Closes without a warning, because fsspec never closes a file system."""


class _Cursor(psycopg.Cursor[Any]):
    def execute(self, *arguments: Any, **options: Any) -> Self:
        super().execute(*arguments, **options)
        connection = self.connection
        is_lasting = connection.info.transaction_status == psycopg.pq.TransactionStatus.IDLE
        is_setting = self.statusmessage in ("SET", "RESET", "DISCARD ALL")
        if is_setting and is_lasting and isinstance(connection, OwnConnection):
            with psycopg.Cursor(connection, row_factory=psycopg.rows.scalar_row) as cursor:
                connection.role = cursor.execute(CURRENT_ROLE).fetchone()
        return self


def _detach_sockets() -> None:
    """Also lets the server end the parent's transaction if the parent dies before its child."""
    for connection in list(_open):
        if not connection.closed:
            with open(os.devnull, "rb") as null:
                os.dup2(null.fileno(), connection.fileno(), inheritable=False)
    _open.clear()


if hasattr(os, "register_at_fork"):
    os.register_at_fork(after_in_child=_detach_sockets)
