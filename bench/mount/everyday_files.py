"""What tar, git, rm, SQLite and grep do on a file system. Each load checks its result."""

import os
import sqlite3
import stat
import statistics
import time
from collections.abc import Callable
from contextlib import closing
from dataclasses import dataclass, replace
from pathlib import Path

import workloads
from systems import BenchError, DbosUp, System, Word, run
from workloads import PLAIN_ENV

# The files that a load reads have been unchanged for this long.
REST_S = 5.5
SMALL_FILES = 100
READ_PASSES = 15
PATTERN = "cafe"
# Runs its arguments in a new folder, and prints the microseconds that they took.
TIMER = """mkdir "$DBOS_FILES/$0" && cd "$DBOS_FILES/$0" && start=${EPOCHREALTIME/./} && "$@" &&
echo $((${EPOCHREALTIME/./} - start))"""


@dataclass(frozen=True)
class Timed:
    operations: int
    seconds: float
    # They include what an idle cluster logs in the same time.
    log_entries: int | None = None
    # For a load inside a job: the time from the job's submission to the end of its commit.
    job_seconds: float | None = None


def timed(
    system: System, operations: int, work: Callable[[], object], folder: Path | None = None
) -> Timed:
    """The log entries include a sync of `folder`, which stores a last batch. The time does not."""
    before = system.log_entries()
    start = time.perf_counter()
    work()
    seconds = time.perf_counter() - start
    if folder:
        descriptor = os.open(folder, os.O_RDONLY | os.O_DIRECTORY)
        os.fsync(descriptor)
        os.close(descriptor)
    after = system.log_entries()
    return Timed(operations, seconds, None if before is None or after is None else after - before)


def listing(tree: Path) -> dict[Path, tuple[int, bool]]:
    """The size of each file outside `.git`, and whether it is executable."""
    files = {}
    for folder, folders, names in tree.walk():
        folders[:] = [name for name in folders if name != ".git"]
        for name in names:
            status = (folder / name).stat()
            is_executable = bool(status.st_mode & stat.S_IXUSR)
            files[(folder / name).relative_to(tree)] = (status.st_size, is_executable)
    return files


def grep(tree: Path) -> list[str]:
    """The number of matching lines in each file."""
    words: list[Word] = ["grep", "--recursive", "--count", "--exclude-dir=.git", PATTERN, tree]
    # The exit code is 1 if no line matches. The counts show a failure.
    output = run("sh", "-c", '"$@" || [ $? = 1 ]', "sh", *words, env=PLAIN_ENV)
    return sorted(line.removeprefix(str(tree)) for line in output.splitlines())


class Inputs:
    """One source tree on the local disk, as an archive and as a repository."""

    def __init__(self, folder: Path, files: int, commits: int) -> None:
        self.folder = folder
        self.files = files
        self.commits = commits
        self.archive = folder / "tree.tar"
        self.repository = folder / "repository"
        folder.mkdir()
        workloads.write_source_archive(self.archive, files)
        workloads.commit_archive(self.archive, self.repository)
        self.listing = listing(self.repository)
        self.matches = grep(self.repository)

    def tar(self, tree: Word) -> list[Word]:
        return ["tar", "--extract", "--file", self.archive, "--directory", tree]

    def clone(self, tree: Word) -> list[Word]:
        """With a URL, git transfers a pack as from a server, and makes no hard links."""
        return ["git", "clone", "--quiet", self.repository.as_uri(), tree]

    def check(self, tree: Path) -> None:
        if listing(tree) != self.listing:
            raise BenchError(f"{tree} does not have the files of the source tree")


class FileLoads:
    """The loads on one mount, in the new folder `name`."""

    def __init__(self, system: System, inputs: Inputs, name: str) -> None:
        self.system = system
        self.inputs = inputs
        self.folder = system.root / name
        self.folder.mkdir()
        self.folders = 0
        self.unpacked: list[Path] = []

    def changes(self) -> dict[str, Callable[[], Timed]]:
        return {"tar": self.tar, "clone": self.clone, "remove": self.remove, "sqlite": self.sqlite}

    def reads(self) -> dict[str, Callable[[], Timed]]:
        """Writes the files that these loads read."""
        tree = self.new_folder()
        run(*self.inputs.tar(tree))
        paths = workloads.new_paths(self.folder / "small", min(SMALL_FILES, self.inputs.files))
        for path in paths:
            workloads.create(path, workloads.SMALL_FILE)
        at_rest = time.monotonic() + REST_S

        def rested(load: Callable[[], Timed]) -> Timed:
            time.sleep(max(0, at_rest - time.monotonic()))
            return load()

        return {
            "read": lambda: rested(lambda: self.read(paths)),
            "grep": lambda: rested(lambda: self.grep(tree)),
        }

    def new_folder(self) -> Path:
        self.folders += 1
        folder = self.folder / str(self.folders)
        folder.mkdir()
        return folder

    def for_each_file(self, words: list[Word]) -> Timed:
        files = self.inputs.files
        return timed(self.system, files, lambda: run(*words, env=PLAIN_ENV), self.folder)

    def tar(self) -> Timed:
        tree = self.new_folder()
        result = self.for_each_file(self.inputs.tar(tree))
        self.inputs.check(tree)
        self.unpacked.append(tree)
        return result

    def clone(self) -> Timed:
        tree = self.new_folder()
        result = self.for_each_file(self.inputs.clone(tree))
        self.inputs.check(tree)
        return result

    def remove(self) -> Timed:
        """Removes the tree of the last `tar`."""
        if not self.unpacked:
            self.tar()
        tree = self.unpacked.pop()
        result = self.for_each_file(["rm", "--recursive", tree])
        if tree.exists():
            raise BenchError(f"{tree} was not removed")
        return result

    def sqlite(self) -> Timed:
        """Each INSERT commits, with SQLite's default of a rollback journal and full syncs."""
        folder = self.new_folder()
        commits = self.inputs.commits
        with closing(sqlite3.connect(folder / "notes.db", autocommit=True)) as database:
            database.execute("CREATE TABLE note (id INTEGER PRIMARY KEY, body TEXT)")

            def insert() -> None:
                for number in range(commits):
                    database.execute("INSERT INTO note (body) VALUES (?)", [f"note {number}"])

            result = timed(self.system, commits, insert, folder)
        with closing(sqlite3.connect(folder / "notes.db")) as database:
            if database.execute("SELECT count(*) FROM note").fetchone() != (commits,):
                raise BenchError(f"the database in {folder} does not have {commits} rows")
        return result

    def read(self, paths: list[str]) -> Timed:
        """The median of several passes. The first one fills the caches, and is not measured."""
        with self.system.tuned_for_repeated_reads():
            rates = [workloads.rate(workloads.read_small, paths) for _ in range(1 + READ_PASSES)]
        return Timed(len(paths), len(paths) / statistics.median(rates[1:]))

    def grep(self, tree: Path) -> Timed:
        """A new mount has nothing cached, and Linux has nothing of it. The servers stay warm."""
        self.system.remount()
        matches: list[str] = []
        result = timed(self.system, self.inputs.files, lambda: matches.extend(grep(tree)))
        if matches != self.inputs.matches:
            raise BenchError(f"grep has found other lines in {tree} than in the source tree")
        return result


class AtomicLoads:
    """tar and git as the command of an atomic job. The log entries are those of the whole job."""

    def __init__(self, cluster: DbosUp, inputs: Inputs) -> None:
        self.cluster = cluster
        self.inputs = inputs
        self.jobs = 0
        (cluster.root / "atomic").mkdir()

    def loads(self) -> dict[str, Callable[[], Timed]]:
        return {
            "tar": lambda: self.job(self.inputs.tar(".")),
            "clone": lambda: self.job(self.inputs.clone(".")),
        }

    def job(self, words: list[Word]) -> Timed:
        self.jobs += 1
        tree = f"atomic/{self.jobs}"
        flags: list[Word] = ["--atomic", "--cwd", "/", "--allow-read", self.inputs.folder]
        flags += ["--no-env", *(f"--env={name}={value}" for name, value in PLAIN_ENV.items())]
        command = ["run", *flags, "--", "bash", "-c", TIMER, tree, *words]
        output: list[str] = []
        job = timed(
            self.cluster, self.inputs.files, lambda: output.append(self.cluster.dbos(*command))
        )
        self.inputs.check(self.cluster.root / tree)
        return replace(job, seconds=int(output[0].split()[-1]) / 1e6, job_seconds=job.seconds)
