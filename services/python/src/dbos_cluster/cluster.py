"""The entry point: a connection with all services on it."""

from contextlib import AbstractContextManager
from typing import TYPE_CHECKING, Any, Self

import psycopg

from .branches import Branches, Snapshots
from .discovery import default_conninfo, joined, local_conninfo, refuse_removed_variable
from .executor import Executor
from .jobs import Jobs
from .messages import Queue, Subscription, Topic
from .session import Session

if TYPE_CHECKING:
    from .files import FileSystem


class Cluster:
    """The services of a cluster on one connection. Threads that share it share its transaction."""

    def __init__(self, session: Session, pool: int = 0) -> None:
        self.session = session
        self.jobs = Jobs(session, pool)
        self.branches = Branches(session)
        self.snapshots = Snapshots(session)

    @property
    def connection(self) -> psycopg.Connection[Any]:
        """The connection, for your own SQL."""
        return self.session.connection

    def transaction(self) -> AbstractContextManager[psycopg.Connection[Any]]:
        """A block whose jobs, messages, files and SQL commit together."""
        return self.session.transaction()

    def queue(self, name: str) -> Queue:
        return Queue(self.session, name)

    def topic(self, name: str) -> Topic:
        return Topic(self.session, name)

    def subscription(self, name: str) -> Subscription:
        return Subscription(self.session, name)

    def files(self, user: str | None = None) -> FileSystem:
        """A user's tree as an fsspec file system on this connection."""
        from .files import FileSystem  # Importing fsspec would slow the start of every task.

        return FileSystem(cluster=self, user=user)

    def executor(
        self,
        max_workers: int,
        *,
        python: str | None = None,
        orphan_timeout_s: float = 300,
        **spec: Any,
    ) -> Executor:
        """Starts `max_workers` tasks that run Python functions. `spec` is as in `Jobs.submit`.

        `python` is the workers' interpreter, by default this one. The tasks end by themselves
        once this process has been silent for `orphan_timeout_s`.
        """
        return Executor(self.jobs, max_workers, python, orphan_timeout_s, spec)

    def in_branch(self, name: str) -> Cluster:
        """Opens another connection, which works in a branch."""
        return Cluster(self.session.sibling(branch=name), self.jobs.pool)

    def as_of(self, snapshot: str) -> Cluster:
        """Opens another connection, which reads a snapshot."""
        return Cluster(self.session.sibling(snapshot=snapshot), self.jobs.pool)

    def close(self) -> None:
        """Closes the connection, unless it is the caller's."""
        self.session.close()

    def __enter__(self) -> Self:
        return self

    def __exit__(self, *exception: object) -> None:
        self.close()


def connect(
    target: str | psycopg.Connection[Any] | None = None, *, name: str | None = None, pool: int = 0
) -> Cluster:
    """Connects to a URL or to the local cluster `name`, or wraps a psycopg connection.

    Without either, it finds the cluster as the command `dbos` does. Jobs go to `pool`.
    """
    refuse_removed_variable()
    if target is None:
        target = default_conninfo() if name is None else local_conninfo(name)
    elif name is not None:
        raise ValueError("give either a target or the name of a local cluster, not both")
    elif isinstance(target, str):
        target = joined(target)
    elif not isinstance(target, psycopg.Connection):
        raise TypeError("the target must be a URL or a synchronous connection of psycopg 3")
    return Cluster(Session(target), pool)
