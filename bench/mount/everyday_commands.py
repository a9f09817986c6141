"""The time of short commands, from the start of their process to its end."""

import os
from collections.abc import Callable
from pathlib import Path

from everyday_files import Timed, timed
from harness import REPOSITORY, Missing
from systems import BenchError, DbosUp, System, Word, run

NOTE = "a line of a short note\n" * 45
# Prints the seconds from the creation of an executor to its first result.
FIRST_CALL = """
import time
{setup}
start = time.perf_counter()
with {executor}(1) as executor:
    assert executor.submit(abs, -1).result() == 1
    print(time.perf_counter() - start)
"""


class Commands:
    """Local processes, without a scheduler."""

    setup = "from concurrent.futures import ProcessPoolExecutor"
    executor = "ProcessPoolExecutor"

    def __init__(self, system: System, calls: int, python: Path) -> None:
        self.system = system
        self.calls = calls
        self.python = python
        (system.root / "note").write_text(NOTE)

    def loads(self) -> dict[str, Callable[[], Timed]]:
        return {
            "run": lambda: self.repeat(["true"]),
            "cat": lambda: self.repeat(["cat", self.system.root / "note"], NOTE),
            "executor": self.first_call,
        }

    def repeat(self, words: list[Word], expected: str = "") -> Timed:
        """One call after another. A first call is not measured."""

        def call(times: int) -> None:
            for _ in range(times):
                if (output := run(*words, env=self.system.env)) != expected:
                    raise BenchError(f"{words} has printed {output[:200]!r}")

        call(1)
        return timed(self.system, self.calls, lambda: call(self.calls))

    def first_call(self) -> Timed:
        """In a new interpreter. Its start, its imports and its login are not measured."""
        if not self.python.exists():
            raise Missing(f"the executor needs {self.python}: run make setup-test")
        paths = [os.environ.get("PYTHONPATH"), str(REPOSITORY / "services/python/src")]
        env = self.system.env | {"PYTHONPATH": os.pathsep.join(filter(None, paths))}
        # The package asks the program `dbos` for the cluster's address.
        env["PATH"] = os.pathsep.join([str(self.system.programs.dbos.parent), env["PATH"]])
        script = FIRST_CALL.format(setup=self.setup, executor=self.executor)
        return Timed(1, float(run(self.python, "-c", script, env=env)))


class DbosCommands(Commands):
    """The same through the workers of `dbos up`, and jobs in sandboxes."""

    setup = "import dbos_cluster; cluster = dbos_cluster.connect()"
    executor = "cluster.executor"

    def __init__(self, system: DbosUp, calls: int, python: Path, tasks: int) -> None:
        super().__init__(system, calls, python)
        self.tasks = tasks

    def loads(self) -> dict[str, Callable[[], Timed]]:
        return {
            "run": lambda: self.repeat(self.job()),
            "sandbox": lambda: self.repeat(self.job("--sandbox")),
            "cat": lambda: self.repeat([self.system.programs.dbos, "fs", "cat", "/note"], NOTE),
            "executor": self.first_call,
            "sandbox-array": lambda: self.array("--sandbox"),
            "atomic-array": lambda: self.array("--atomic"),
        }

    def job(self, *flags: str) -> list[Word]:
        return [self.system.programs.dbos, "run", *flags, "--", "true"]

    def array(self, flag: str) -> Timed:
        """The exit code is zero only if every task has succeeded."""
        words = self.job(flag, "--array", f"1-{self.tasks}")
        return timed(self.system, self.tasks, lambda: run(*words, env=self.system.env))
