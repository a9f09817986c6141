"""A connection that the package has opened itself."""

import os
import re
import weakref
from collections.abc import Iterator
from contextlib import contextmanager
from typing import Any, Self

import psycopg
from psycopg import sql
from psycopg.pq import TransactionStatus
from psycopg.rows import tuple_row

# What another connection needs to behave like this one. It has its own job and its own requests.
SETTINGS = """
    SELECT name, setting FROM pg_catalog.pg_settings
    WHERE source = 'session' AND context IN ('user', 'superuser') AND name NOT LIKE 'transaction%'
      AND name NOT IN ('role', 'session_authorization', 'dbos.job')
    UNION ALL SELECT name, current_setting(name, true) FROM unnest($1::text[]) name
"""
ROLE = "SELECT nullif(current_user::text, session_user::text)"
# pg_settings omits settings such as app.tenant, so their names come from the statements.
CUSTOM_NAME = re.compile(r"(?:\bset\s+(?:session\s+)?|')((?!dbos\.)\w+(?:\.\w+)+)", re.IGNORECASE)
# The statements on a caller's connection are unknown. These are the definitions that read settings.
DEFINITIONS = """
    SELECT source FROM (
        SELECT concat(qual, with_check) AS source FROM pg_catalog.pg_policies
        UNION ALL SELECT prosrc FROM pg_catalog.pg_proc
        UNION ALL SELECT definition FROM pg_catalog.pg_views
        UNION ALL SELECT pg_catalog.pg_get_expr(adbin, adrelid) FROM pg_catalog.pg_attrdef) s
    WHERE source ILIKE '%current_setting%'
"""

_open: weakref.WeakSet[OwnConnection] = weakref.WeakSet()


def settings_of(connection: psycopg.Connection[Any]) -> dict[str, str]:
    """The session's settings. The role is the last, because it may lack the right to the others."""
    with psycopg.RawCursor(connection, row_factory=tuple_row) as cursor:
        if isinstance(connection, OwnConnection):
            names = connection.custom_names
        else:
            sources = [source for (source,) in cursor.execute(DEFINITIONS)]
            names = set(CUSTOM_NAME.findall(" ".join(sources)))
        rows = cursor.execute(SETTINGS, [list(names)]).fetchall()
        rows += [("role", role) for (role,) in cursor.execute(ROLE)]
    return {name: value for name, value in rows if value is not None}


class OwnConnection(psycopg.Connection[Any]):
    """A forked child loses its copy of the socket, so it cannot disturb the parent."""

    # As last read outside a transaction. A child, or a broken connection, cannot ask for them.
    settings: dict[str, str]
    custom_names: set[str]
    has_changed_settings = False

    @classmethod
    def open(cls, conninfo: str, settings: dict[str, str]) -> Self:
        connection = cls.connect(conninfo, autocommit=True, cursor_factory=_Cursor)
        _open.add(connection)
        connection.settings = settings
        connection.custom_names = {name for name in settings if CUSTOM_NAME.match(f"'{name}")}
        with psycopg.RawCursor(connection) as cursor:
            for name, value in settings.items():
                if name == "dbos.as_of":  # Only SET takes a snapshot's name.
                    cursor.execute(sql.SQL("SET dbos.as_of = {}").format(value))
                else:
                    cursor.execute("SELECT pg_catalog.set_config($1, $2, false)", [name, value])
        return connection

    def note_settings(self) -> None:
        """Reads the settings if a statement may have changed them, and its transaction is over."""
        is_idle = self.info.transaction_status == TransactionStatus.IDLE
        if self.has_changed_settings and is_idle and not self.pgconn.pipeline_status:
            self.settings = settings_of(self)
            self.has_changed_settings = False
            if not self.autocommit:
                self.rollback()

    def commit(self) -> None:
        super().commit()
        self.note_settings()

    @contextmanager
    def transaction(self, *arguments: Any, **options: Any) -> Iterator[psycopg.Transaction]:
        with super().transaction(*arguments, **options) as transaction:
            yield transaction
        self.note_settings()

    def __del__(self, *unused: Any) -> None:
        """Closes without a warning, because fsspec never closes a file system."""


class _Cursor(psycopg.Cursor[Any]):
    def execute(self, query: Any, params: Any = None, **options: Any) -> Self:
        super().execute(query, params, **options)
        connection = self.connection
        if isinstance(connection, OwnConnection):
            text = query.as_string(connection) if hasattr(query, "as_string") else str(query)
            if re.search(r"(^|;)\s*(re)?set\b|set_config", text, re.IGNORECASE) or (
                self.statusmessage in ("SET", "RESET", "DISCARD ALL")
            ):
                connection.has_changed_settings = True
                connection.custom_names.update(CUSTOM_NAME.findall(f"{text} {params}"))
            connection.note_settings()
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
