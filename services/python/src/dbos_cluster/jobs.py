"""Jobs: the procedures of the schema `sched`."""

import json
import os
from collections.abc import Iterable, Iterator, Sequence
from dataclasses import dataclass, field
from datetime import datetime
from typing import Any, Literal, cast

from psycopg.types.json import Jsonb

from . import inherit
from .errors import JobFailed
from .password import omit_password
from .session import Row, Session, wait_slices

UNFINISHED = ("pending", "running")


@dataclass(frozen=True)
class Job:
    """A handle of a job. It caches nothing."""

    _session: Session = field(repr=False, compare=False)
    pool: int
    id: int

    def _call(self, procedure: str, *values: object) -> Any:
        return self._session.call(f"sched.{procedure}", self.pool, self.id, *values)

    def state(self) -> str:
        query = "SELECT state FROM sched.job WHERE pool = $1 AND job_id = $2"
        return str(self._session.value(query, self.pool, self.id) or self.describe()["state"])

    def describe(self, task: int | None = None, limit: int = 100) -> Row:
        """The job, with one task or up to `limit` tasks, and their attempts."""
        return cast(Row, self._call("describe", task, limit))

    def why(self) -> list[Row]:
        """The reasons for which tasks wait."""
        return self._session.call_rows("sched.why", self.pool, self.id)

    def warning(self) -> str | None:
        """Why no worker can run the job, if none can."""
        return cast(str | None, self._call("warning"))

    def wait(self, timeout: float | None = None) -> str:
        """Returns the final state, or raises TimeoutError after `timeout` seconds."""
        if (state := self.state()) not in UNFINISHED:
            return state
        # No worker sees an uncommitted job, and a committed one may need the transaction's locks.
        self._session.refuse_in_transaction(f"wait for job {self.id}")
        for wait_s in wait_slices(timeout):
            if (state := str(self._call("wait", wait_s))) not in UNFINISHED:
                return state
        raise TimeoutError(f"job {self.id} is still {state}")

    def result(self, timeout: float | None = None) -> bytes:
        """Waits, and returns the standard output of each task's last attempt.

        Raises JobFailed unless the job succeeds, and its output is stored whole.
        """
        if self.wait(timeout) != "succeeded":
            raise JobFailed(self.summary())
        chunks = list(self.chunks())
        # Every further attempt begins with a notice.
        last = {chunk["task_index"]: chunk["attempt"] for chunk in chunks}
        kept = [chunk for chunk in chunks if chunk["attempt"] == last[chunk["task_index"]]]
        notices = [chunk["data"] for chunk in kept if chunk["stream"] == "notice"]
        has_lost_oldest = bool(chunks) and chunks[0]["position"] > 1
        if has_lost_oldest or any(text.startswith(b"output truncated") for text in notices):
            raise JobFailed(f"job {self.id} succeeded, but its output was truncated")
        return b"".join(chunk["data"] for chunk in kept if chunk["stream"] == "stdout")

    def summary(self) -> str:
        """The state, the first failure and the end of standard error, for a person to read."""
        text, task = f"job {self.id}: {self.state()}", None
        for failure in self._session.call_rows("sched.first_failure", self.pool, self.id):
            task = failure["task_index"]
            text += "".join(
                f", {key} {value}" for key, value in failure.items() if value is not None
            )
        return f"{text}\n{self.output('stderr', task)[-2000:].decode(errors='replace')}".strip()

    def output(
        self, stream: Literal["stdout", "stderr"] = "stdout", task: int | None = None
    ) -> bytes:
        """The output that is stored so far, of all attempts, in the order of its arrival."""
        return b"".join(chunk["data"] for chunk in self.chunks(task) if chunk["stream"] == stream)

    def chunks(self, task: int | None = None) -> Iterator[Row]:
        """The stored output as rows with `task_index`, `attempt`, `stream` and `data`."""
        position = 0
        while rows := self._session.call_rows(
            "sched.read_output", self.id, self.pool, position, 0.0, task
        ):
            yield from rows
            position = rows[-1]["position"]

    def cancel(self) -> None:
        self._call("cancel")

    def cancel_tasks(self, indexes: Iterable[int]) -> None:
        """Cancels some tasks. A `range` may have any length."""
        ranges = (
            indexes if isinstance(indexes, range) else [[i, i, 1] for i in sorted(set(indexes))]
        )
        if ranges:
            self._call("cancel_tasks", _json(ranges))

    def retry(self) -> None:
        """Runs the tasks again that did not succeed."""
        self._call("retry")

    def hold(self) -> None:
        """Keeps waiting tasks from starting until `release`."""
        self._call("hold")

    def release(self) -> None:
        self._call("release")

    def modify(self, **changes: Any) -> None:
        """Changes keys of the specification, such as `name`, `priority` or `time_limit_s`."""
        self._call("modify", _json(changes))


@dataclass(frozen=True)
class Jobs:
    """The jobs of one pool."""

    session: Session = field(repr=False)
    pool: int

    def submit(self, command: Sequence[str | os.PathLike[str]] | None = None, **spec: Any) -> Job:
        """Submits a command, or the graph `tasks`. Each keyword is a key of the specification.

        `cwd`, `environment`, `user` and `umask` default to this process's. None omits a key.
        """
        if isinstance(command, str):
            raise TypeError("the command must be a list of words, such as ['sh', '-c', 'a | b']")
        defaults = inherit.defaults()
        defaults["environment"] = omit_password(self.session, defaults["environment"])
        spec = defaults | _with_named_directory(spec) | {"command": command}
        if mounts := inherit.mounts(self.session.connection.info.parameter_status("dbos.cluster")):
            spec["env"] = {**mounts, **(spec.get("env") or {})}
        if spec.get("tasks"):
            spec["tasks"] = [_with_named_directory(task) for task in spec["tasks"]]
        spec = {key: value for key, value in spec.items() if value is not None}
        if "cwd" in spec:
            spec["cwd"] = os.path.abspath(spec["cwd"])
        return self.get(self.session.call("sched.submit", self.pool, _json(spec)))

    def get(self, job_id: int) -> Job:
        return Job(self.session, self.pool, job_id)

    def list(self, *states: str, user: str | None = None, limit: int = 100) -> list[Row]:
        """The newest jobs, in any state or in one of `states`."""
        return self.session.call_rows("sched.jobs", self.pool, list(states) or None, user, limit)


def _with_named_directory(spec: dict[str, Any]) -> dict[str, Any]:
    """Marks `cwd` as the caller's choice. A sandbox that lacks it then fails the task."""
    if spec.get("cwd") is None:
        return spec
    return spec | {"env": {**(spec.get("env") or {}), "DBOS_TASK_CWD": "named"}}


def _json(value: object) -> Jsonb:
    return Jsonb(value, dumps=json.JSONEncoder(default=_plain).encode)


def _plain(value: object) -> object:
    match value:
        case Job():
            return value.id
        case range():
            return [[*sorted((value[0], value[-1])), abs(value.step)]] if value else []
        case datetime():
            return value.astimezone().isoformat()
        case os.PathLike():
            return os.fspath(value)
    raise TypeError(f"a job's specification cannot hold a {type(value).__name__}")
