"""Runs Python functions in the tasks of a job.

An executor is one array job and two queues, for calls and for results (`channel`). The submitter
(`client`) sends only a window of its calls (`backlog`), so the others can still be cancelled.
Both queues are in one partition (`placement`), so a call costs two commits.
A call or an outcome that fits no message travels as a file (`spool`).

Each task has two processes. The interpreter (`interpreter`) runs one call after another. Its
supervisor (`task`) uses the queues, so a call that holds the GIL keeps its lease, and a call that
crashes fails only its own future. If the whole task dies, its leases expire and its calls run
again. If the submitter dies, its heartbeats stop, and a task removes the queues and the job's
other tasks.

A call runs at least once. Futures do not outlive the submitter.
"""

from .client import Executor

__all__ = ["Executor"]
