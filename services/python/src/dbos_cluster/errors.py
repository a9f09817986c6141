"""The errors that do not come from the database."""


class Error(Exception):
    """The base of this package's exceptions."""


class InTransaction(Error):
    """The operation cannot be part of a transaction. The transaction is still usable."""


class JobFailed(Error):
    """A job has ended without success."""


class TooLarge(Error, ValueError):
    """A pickled call or result fits no message, and cannot be stored as a file."""


class TaskDied(Error):
    """The process that ran a call ended without a result."""


class RemoteTraceback(Error):
    """The `__cause__` of an exception from a task. Its text is the task's traceback."""
