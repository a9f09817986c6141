"""A client for the jobs, queues, branches and files of a cluster. Begin with `connect`.

The rules live in the cluster's stored procedures, and their errors arrive as psycopg's exceptions.
"""

import importlib
from typing import TYPE_CHECKING

if TYPE_CHECKING:
    from .branches import Branch, Branches, Snapshots
    from .cluster import Cluster, connect
    from .errors import Error, InTransaction, JobFailed, RemoteTraceback, TaskDied, TooLarge
    from .executor.client import Executor
    from .jobs import Job, Jobs
    from .messages import Message, Queue, Subscription, Topic

__all__ = [
    "Branch",
    "Branches",
    "Cluster",
    "Error",
    "Executor",
    "InTransaction",
    "Job",
    "JobFailed",
    "Jobs",
    "Message",
    "Queue",
    "RemoteTraceback",
    "Snapshots",
    "Subscription",
    "TaskDied",
    "TooLarge",
    "Topic",
    "connect",
]

_MODULES = (".errors", ".messages", ".jobs", ".branches", ".executor.client", ".cluster")


def __dir__() -> list[str]:
    return sorted({*globals(), *__all__})


if not TYPE_CHECKING:

    def __getattr__(name: str) -> object:
        """Imports a name at its first use, so that an executor's task starts without psycopg."""
        if name in __all__:
            for path in _MODULES:
                if value := getattr(importlib.import_module(path, __name__), name, None):
                    globals()[name] = value
                    return value
        raise AttributeError(f"module {__name__!r} has no attribute {name!r}")
