"""Branches and named snapshots. `Cluster.in_branch` and `Cluster.as_of` connect to them."""

from dataclasses import dataclass, field
from typing import Any

from psycopg.types.numeric import Int8

from .session import Row, Session


@dataclass(frozen=True)
class Branch:
    """A branch as the trunk sees it."""

    _session: Session = field(repr=False, compare=False)
    name: str

    def tables(self) -> list[Row]:
        """The changed tables, with the counts `inserted`, `updated` and `deleted`."""
        return self._session.call_rows("dbos_branch.tables", self.name)

    def diff(self, table: str) -> list[Row]:
        """A table's changes: `action`, `key`, `old_row` and `new_row`."""
        # Only the branch knows a table that it has created.
        query = """
            SELECT * FROM dbos_branch_diff($1, coalesce(
                (SELECT min(table_oid::int8)::oid FROM dbos_branch_tables($1)
                 WHERE database_name = current_database()
                     AND table_name IN ($2::text, current_schema() || '.' || $2::text)),
                $2::text::regclass::oid))"""
        return self._session.rows(query, self.name, table)

    def files(self) -> list[Row]:
        """The changed files."""
        return self._session.call_rows("dbos_branch.files", self.name)

    def effects(self) -> list[Row]:
        """The messages and jobs that wait for the merge."""
        return self._session.call_rows("dbos_branch.effects", self.name)

    def conflicts(self) -> list[Row]:
        """What the trunk has changed too, with `base_row`, `branch_row` and `trunk_row`."""
        return self._session.call_rows("dbos_branch.conflicts", self.name)

    def merge(self, *, serializable: bool = False) -> int:
        """Returns the number of merged rows. A conflict has the SQLSTATE DB013."""
        return int(self._session.value("SELECT dbos_merge_branch($1, $2)", self.name, serializable))

    def drop(self) -> None:
        self._session.rows("SELECT dbos_drop_branch($1)", self.name)


@dataclass(frozen=True)
class Branches:
    _session: Session = field(repr=False)

    def create(self, name: str, **options: Any) -> Branch:
        """Takes effect at once, also in a transaction. Options: `snapshot`, `expires_s`, ..."""
        self._session.rows("SELECT dbos_create_branch($1, $2)", name, options)
        return self.get(name)

    def get(self, name: str) -> Branch:
        return Branch(self._session, name)

    def list(self) -> list[Row]:
        return self._session.rows("SELECT * FROM dbos.branches ORDER BY stamp")


@dataclass(frozen=True)
class Snapshots:
    """Only a superuser creates and drops snapshots."""

    _session: Session = field(repr=False)

    def create(self, name: str, *, expires_s: int | None = None) -> int:
        """Returns the snapshot's commit stamp."""
        self._session.refuse_in_transaction("create a snapshot")
        seconds = None if expires_s is None else Int8(expires_s)
        return int(self._session.value("SNAPSHOT CREATE $1, $2", name, seconds))

    def drop(self, name: str) -> None:
        self._session.refuse_in_transaction("drop a snapshot")
        self._session.rows("SNAPSHOT REMOVE $1", name)

    def list(self) -> list[Row]:
        return self._session.rows("SELECT * FROM dbos.snapshots ORDER BY stamp")
