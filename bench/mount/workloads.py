"""The measured operations. One thread runs them, and each result is a rate."""

import io
import os
import random
import shutil
import statistics
import sys
import tarfile
import time
from collections.abc import Callable, Sequence
from pathlib import Path

from systems import BenchError, System, run

MIB = 1 << 20
SMALL_FILE = random.Random(0).randbytes(4096)
# On average.
FILES_PER_FOLDER = 12
DEPTH_MAX = 4
WORDS_PER_LINE = 6
CACHED_PASSES = 5
FILL_BATCH = 10_000
# Programs run without the locale and the configuration of the user or the machine.
PLAIN_ENV = {"PATH": os.environ["PATH"], "GIT_CONFIG_NOSYSTEM": "1"}

Rates = dict[str, float]


def rate(operation: Callable[[str], object], paths: Sequence[str]) -> float:
    """Operations per second."""
    start = time.perf_counter()
    for path in paths:
        operation(path)
    return len(paths) / (time.perf_counter() - start)


def create(path: str, content: bytes = b"", sync: bool = False) -> None:
    descriptor = os.open(path, os.O_WRONLY | os.O_CREAT | os.O_EXCL, 0o644)
    if content:
        os.write(descriptor, content)
    if sync:
        os.fsync(descriptor)
    os.close(descriptor)


def read_small(path: str) -> None:
    descriptor = os.open(path, os.O_RDONLY)
    content = os.read(descriptor, len(SMALL_FILE))
    os.close(descriptor)
    if content != SMALL_FILE:
        raise BenchError(f"{path} has the wrong content")


def new_paths(folder: Path, count: int) -> list[str]:
    folder.mkdir()
    return [f"{folder}/file-{number}" for number in range(count)]


def fdatasync_us(folder: Path) -> float:
    """The median time to write and sync 4 KiB on the local disk."""
    times = []
    with (folder / "probe").open("wb", buffering=0) as file:
        for _ in range(25):
            start = time.perf_counter()
            os.pwrite(file.fileno(), SMALL_FILE, 0)
            os.fdatasync(file.fileno())
            times.append(time.perf_counter() - start)
    return statistics.median(times) * 1e6


def small_files(system: System, count: int) -> Rates:
    paths = new_paths(system.root / "small", count)
    synced = new_paths(system.root / "synced", count)
    return {
        "create 4 KiB, files/s": rate(lambda path: create(path, SMALL_FILE), paths),
        "stat, files/s": rate(os.stat, paths),
        "rename, files/s": rate(lambda path: os.rename(path, path + ".new"), paths),
        "delete, files/s": rate(lambda path: os.unlink(path + ".new"), paths),
        "create and fsync, files/s": rate(lambda path: create(path, SMALL_FILE, True), synced),
    }


def write_source_archive(path: Path, count: int) -> None:
    """Writes a tar file of `count` text files, in folders of varying sizes up to four levels deep.

    The median file has 5 KB, and one in twenty is executable. As in a release's archive, root owns
    all entries, and each folder precedes its files.
    """
    generator = random.Random(0)
    words = [generator.randbytes(generator.randint(1, 5)).hex() for _ in range(2000)]

    def line() -> str:
        return " ".join(generator.choices(words, k=WORDS_PER_LINE)) + "\n"

    def member(name: str, mode: int) -> tarfile.TarInfo:
        entry = tarfile.TarInfo("/".join([*folders, name]))
        entry.mode = mode
        entry.mtime = 1_700_000_000 + generator.randrange(10_000_000)
        return entry

    folders: list[str] = []
    with tarfile.open(path, "w", format=tarfile.GNU_FORMAT) as archive:
        for number in range(count):
            if generator.random() < 1 / FILES_PER_FOLDER:
                del folders[generator.randrange(DEPTH_MAX) :]
                folder = member(f"module-{number}", 0o755)
                folder.type = tarfile.DIRTYPE
                archive.addfile(folder)
                folders.append(f"module-{number}")
            lines = min(int(generator.lognormvariate(4.7, 1.1)), 8000)
            content = "".join(line() for _ in range(lines)).encode()
            if generator.random() < 1 / 20:
                file = member(f"script-{number}.sh", 0o755)
            else:
                file = member(f"file-{number}.c", 0o644)
            file.size = len(content)
            archive.addfile(file, io.BytesIO(content))


def unpack(system: System, archive: Path, count: int) -> Rates:
    folder = system.root / "tree"
    folder.mkdir()
    start = time.perf_counter()
    run("tar", "--extract", "--no-same-owner", "--file", archive, "--directory", folder)
    seconds = time.perf_counter() - start
    found = sum(len(names) for _, _, names in os.walk(folder))
    if found != count:
        raise BenchError(f"{folder} has {found} files instead of {count}")
    return {"unpack, files/s": count / seconds}


def git(tree: Path, *args: str) -> str:
    return run("git", "-C", tree, *args, env=PLAIN_ENV)


def commit_archive(archive: Path, tree: Path) -> None:
    """Unpacks the archive into a new repository on the local disk, whose objects form one pack."""
    tree.mkdir()
    run("tar", "--extract", "--no-same-owner", "--file", archive, "--directory", tree)
    git(tree, "init", "--quiet", "--template=")
    git(tree, "-c", "core.bigFileThreshold=0", "-c", "pack.compression=0", "add", ".")
    git(tree, "-c", "user.name=bench", "-c", "user.email=bench@example.org", "commit", "-qm", "Add")


def git_status(system: System, repository: Path, count: int) -> Rates:
    """Runs `git status` in the unpacked tree. The first run fills the index and is not measured."""
    tree = system.root / "tree"
    shutil.copytree(repository / ".git", tree / ".git", copy_function=shutil.copyfile)

    def status(_: str) -> None:
        if changes := git(tree, "status", "--porcelain"):
            raise BenchError(f"git sees changes in {tree}: {changes[:200]}")

    rates = [count * rate(status, [""]) for _ in range(1 + CACHED_PASSES)]
    return {"git status, files/s": statistics.median(rates[1:])}


def write_large(path: Path, mib: int) -> float:
    """Writes and syncs incompressible data. Returns MiB/s."""
    # Each block starts at another offset, so no two blocks are equal.
    source = memoryview(random.Random(0).randbytes(MIB + mib))
    start = time.perf_counter()
    with path.open("wb") as file:
        for block in range(mib):
            file.write(source[block : block + MIB])
        file.flush()
        os.fsync(file.fileno())
    return mib / (time.perf_counter() - start)


def read_large(path: Path, mib: int) -> float:
    """Returns MiB/s."""
    buffer, total = bytearray(MIB), 0
    start = time.perf_counter()
    with path.open("rb", buffering=0) as file:
        while length := file.readinto(buffer):
            total += length
    seconds = time.perf_counter() - start
    if total != mib * MIB:
        raise BenchError(f"{path} has {total} bytes instead of {mib * MIB}")
    return mib / seconds


def sequential(system: System, mib: int) -> Rates:
    path = system.root / "large"
    written = write_large(path, mib)
    system.drop_caches()
    return {"write and fsync, MiB/s": written, "cold read, MiB/s": read_large(path, mib)}


def cached(system: System, count: int, mib: int) -> Rates:
    """Stats files again, and reads them through new descriptors. A first pass is not measured."""
    paths = new_paths(system.root / "cached", count)
    large = system.root / "cached-large"
    for path in paths:
        create(path, SMALL_FILE)
    write_large(large, mib)
    stat_rates = [rate(os.stat, paths) for _ in range(1 + CACHED_PASSES)]
    small_rates = [rate(read_small, paths) for _ in range(1 + CACHED_PASSES)]
    large_rates = [read_large(large, mib) for _ in range(1 + CACHED_PASSES)]
    return {
        "cached stat, files/s": statistics.median(stat_rates[1:]),
        "cached read of 4 KiB, files/s": statistics.median(small_rates[1:]),
        "cached read, MiB/s": statistics.median(large_rates[1:]),
    }


def fill_directory(system: System, entries: int) -> None:
    (system.root / "directory").mkdir()
    for start in range(0, entries, FILL_BATCH):
        stop = min(start + FILL_BATCH, entries)
        system.add_entries(range(start, stop))
        if stop % 100_000 == 0:
            print(f"  {stop:,} of {entries:,} entries", file=sys.stderr)


def directory(system: System, entries: int, count: int, turn: int) -> Rates:
    """Looks up random entries through a new client, and creates entries between them."""
    numbers = random.Random(turn).sample(range(entries), min(count, entries))
    paths = [f"{system.root}/directory/entry-{number}" for number in numbers]
    system.remount()
    return {
        "lookup, files/s": rate(os.stat, paths),
        "create, files/s": rate(create, [f"{path}-{turn}" for path in paths]),
    }
