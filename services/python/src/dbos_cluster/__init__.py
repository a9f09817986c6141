"""A client for the jobs, queues, branches and files of a cluster. Begin with `connect`.

The rules live in the cluster's stored procedures, and their errors arrive as psycopg's exceptions.
"""

from .branches import Branch, Branches, Snapshots
from .cluster import Cluster, connect
from .errors import Error, InTransaction, JobFailed, RemoteTraceback, TaskDied, TooLarge
from .executor import Executor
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
