"""Starts, mounts and stops the file systems that the benchmark compares.

Each one has one server and one copy of the data, unless its class says otherwise. The caller
provides a private network namespace, so the ports are free and no server can reach another machine.
"""

import os
import re
import shutil
import subprocess
import time
import urllib.request
from collections.abc import Callable, Iterator, Sequence
from contextlib import contextmanager
from dataclasses import dataclass
from pathlib import Path
from typing import Self

# MooseFS refuses addresses in 127.0.0.0/8. The namespace's loopback device also gets this one.
MOOSEFS_ADDRESS = "10.0.0.1"
TIMEOUT_S = 120
# A node serves its metrics this many ports above SQL.
METRICS_OFFSET = 150

Word = str | Path


class BenchError(Exception):
    """A failure that ends the benchmark with a message."""


def run(*words: Word, stdin: str = "", env: dict[str, str] | None = None) -> str:
    """Runs a command that must succeed, and returns its standard output."""
    done = subprocess.run(words, input=stdin, env=env, capture_output=True, text=True)
    if done.returncode != 0:
        raise BenchError(f"{' '.join(map(str, words))}: {done.stderr.strip()}")
    return done.stdout


@dataclass(frozen=True)
class Programs:
    """Where the programs are."""

    dbos: Path
    peers: Path

    def find(self, name: str) -> str | None:
        folders = ("moosefs/usr/sbin", "moosefs/usr/bin", "seaweedfs/bin")
        path = [str(self.peers / folder) for folder in folders] + os.get_exec_path()
        return shutil.which(name, path=os.pathsep.join(path))


@dataclass(frozen=True)
class Host:
    """A network namespace. `enter` goes before a command that runs in it."""

    address: str
    enter: tuple[str, ...] = ()


HERE = Host(MOOSEFS_ADDRESS)


class System:
    """A file system in a new folder. As a context manager, it runs and is mounted at `root`."""

    needs: tuple[str, ...] = ()

    @classmethod
    def lacks(cls, programs: Programs) -> str | None:
        """What the system needs and this machine does not have."""
        for need in cls.needs:
            if not programs.find(need):
                return f"{need}: run scripts/build/mount-tools.sh peers"
        return None if os.path.exists("/dev/fuse") else "/dev/fuse"

    def __init__(
        self, programs: Programs, folder: Path, port: int, hosts: Sequence[Host] = (HERE,)
    ) -> None:
        self.programs = programs
        self.hosts = hosts
        self.folder = folder
        self.port = port
        self.root = folder / "mount"
        self.data = folder / "data"
        self.log = folder / "log"
        self.env = dict(os.environ)
        self.servers: list[subprocess.Popen[bytes]] = []
        self.client: subprocess.Popen[bytes] | None = None

    def __enter__(self) -> Self:
        self.root.mkdir(parents=True)
        self.data.mkdir()
        try:
            self.start()
            self.mount()
            self.warm_up()
        except BaseException:
            self.__exit__()
            raise
        return self

    def __exit__(self, *_: object) -> None:
        for process in filter(None, [self.client, *self.servers]):
            process.kill()
            process.wait()
        # After its client has died, a mount point fails `ismount`. The result does not matter.
        subprocess.run(["umount", "--lazy", self.root], capture_output=True)
        self.stop()
        shutil.rmtree(self.folder)
        os.sync()

    def start(self) -> None:
        """Starts the servers."""

    def stop(self) -> None:
        """Stops the servers that are not in `servers`."""

    def mount_command(self) -> list[Word]:
        """The command of a client that stays in the foreground."""
        raise NotImplementedError

    def spawn(self, program: Word, *args: Word, host: Host = HERE) -> subprocess.Popen[bytes]:
        with self.log.open("ab") as log:
            return subprocess.Popen(
                [*host.enter, self.programs.find(str(program)) or program, *args],
                cwd=self.folder,
                env=self.env,
                stdin=subprocess.DEVNULL,
                stdout=log,
                stderr=log,
            )

    def wait_for(self, what: str, condition: Callable[[], bool]) -> None:
        deadline = time.monotonic() + TIMEOUT_S
        while not condition():
            processes = filter(None, [self.client, *self.servers])
            if time.monotonic() > deadline or any(p.poll() is not None for p in processes):
                log = self.log.read_text(errors="replace")[-3000:]
                raise BenchError(f"{type(self).__name__}: gave up waiting for {what}:\n{log}")
            time.sleep(0.05)

    def wait_for_port(self, port: int, host: Host = HERE) -> None:
        listeners = [*host.enter, "ss", "-Hltn", f"sport = :{port}"]
        self.wait_for(f"port {port}", lambda: bool(run(*listeners)))

    def mount(self) -> None:
        self.client = self.spawn(*self.mount_command())
        self.wait_for("the mount", lambda: os.path.ismount(self.root))

    def unmount(self) -> None:
        run("umount", self.root)
        if self.client:
            self.client.wait(TIMEOUT_S)
            self.client = None

    def warm_up(self) -> None:
        """Writes a few files. A new SeaweedFS delays one of its first writes by 15 s."""
        for number in range(10):
            with (self.root / f"warm-up-{number}").open("wb", buffering=0) as file:
                file.write(b"x" * 4096)
                os.fsync(file.fileno())

    def add_entries(self, numbers: range) -> None:
        """Creates the empty files `directory/entry-NUMBER`. This is not measured."""
        for number in numbers:
            (self.root / f"directory/entry-{number}").touch()

    def remount(self) -> None:
        self.unmount()
        self.mount()

    @contextmanager
    def tuned_for_repeated_reads(self) -> Iterator[None]:
        """Applies settings that make repeated reads faster, but other loads slower."""
        yield

    def log_entries(self) -> int | None:
        """The entries that the system's replicated logs have committed, if it has any."""
        return None

    def drop_caches(self) -> None:
        """Restarts the client, and evicts the server's files from the page cache.

        The server keeps its own caches.
        """
        self.unmount()
        os.sync()
        for folder, _, names in os.walk(self.folder):
            for name in names:
                evict(Path(folder, name))
        self.mount()


def evict(path: Path) -> None:
    """Evicts a regular file's clean pages from the page cache."""
    try:
        if path.is_file():
            with path.open("rb") as file:
                os.posix_fadvise(file.fileno(), 0, 0, os.POSIX_FADV_DONTNEED)
    except FileNotFoundError:
        pass  # A server has deleted the file.


class Local(System):
    """The file system that holds the other systems' data. It keeps its cached metadata."""

    @classmethod
    def lacks(cls, programs: Programs) -> str | None:
        return None

    def mount(self) -> None:
        pass

    def unmount(self) -> None:
        pass


class Bindfs(System):
    """Passes each call through FUSE to the local file system. It cannot sync a directory."""

    keeps_pages = False

    @staticmethod
    def program() -> str | None:
        """`scripts/build/peers.sh` unpacks it into the folder that `DBOS_PEERS` names."""
        peers = os.environ.get("DBOS_PEERS")
        return shutil.which("bindfs", path=f"{peers}/usr/bin" if peers else None)

    @classmethod
    def lacks(cls, programs: Programs) -> str | None:
        return super().lacks(programs) if cls.program() else "bindfs: run scripts/build/peers.sh"

    def start(self) -> None:
        if peers := os.environ.get("DBOS_PEERS"):
            folders = Path(peers).glob("**/lib/*-linux-gnu")
            self.env["LD_LIBRARY_PATH"] = os.pathsep.join(map(str, folders))

    def mount_command(self) -> list[Word]:
        program = self.program() or "bindfs"
        words: list[Word] = [program, "-f", "--multithreaded", self.data, self.root]
        if "version 2." in run(program, "--fuse-version", env=self.env):
            words += ["-o", "big_writes"]
        if self.keeps_pages:
            words += ["-o", "auto_cache"]
        return words

    @contextmanager
    def tuned_for_repeated_reads(self) -> Iterator[None]:
        """Linux keeps a file's pages from one open to the next, unless the file has changed."""
        self.keeps_pages = True
        self.remount()
        yield
        self.keeps_pages = False
        self.remount()


class Dbos(System):
    """One node with the default settings, which sync each commit."""

    def dbos(self, *args: Word) -> str:
        return run(self.programs.dbos, *args, env=self.env)

    def start(self) -> None:
        self.env["XDG_DATA_HOME"] = str(self.data)
        self.dbos("cluster", "up", "--nodes", "1", "--port", str(self.port))
        self.dbos("fs", "install")

    def stop(self) -> None:
        self.dbos("cluster", "destroy", "--all", "--yes")

    def mount_command(self) -> list[Word]:
        return [self.programs.dbos, "fs", "mount", self.root]

    def add_entries(self, numbers: range) -> None:
        """Inserts the rows that `fs.create_inode` would, in one statement."""
        self.dbos(
            "sql",
            "-c",
            f"""INSERT INTO directory (home, user_name, parent, name, kind, file_id, cut_size,
                                       mode, uid, gid, device, links, blocks, changed_at, revision)
                SELECT home, user_name, '/directory', 'entry-' || n, 1, 2 + (random() * 4e18)::int8,
                       block_size, {0o100644}, 0, 0, 0, 1, 0, now(), 1
                FROM fs_user, generate_series({numbers[0]}, {numbers[-1]}) AS n""",
        )


class DbosWriteBack(Dbos):
    """The same node. The mount commits in batches, so only fsync makes a change durable."""

    @classmethod
    def lacks(cls, programs: Programs) -> str | None:
        if "--write-back" not in run(programs.dbos, "fs", "mount", "--help"):
            return "a dbos that has `fs mount --write-back`"
        return super().lacks(programs)

    def mount_command(self) -> list[Word]:
        return [*super().mount_command(), "--write-back"]


class DbosUp(Dbos):
    """The default `dbos up`: three nodes, three replicas, workers and capture of provenance."""

    nodes = 3

    def start(self) -> None:
        self.env["XDG_DATA_HOME"] = str(self.data)
        self.dbos("up", "--port", str(self.port))

    def log_entries(self) -> int:
        """An entry counts once, however many replicas have it."""
        committed: dict[str, int] = {}
        direct = urllib.request.build_opener(urllib.request.ProxyHandler({}))
        for node in range(self.nodes):
            url = f"http://127.0.0.1:{self.port + METRICS_OFFSET + node}/metrics"
            with direct.open(url, timeout=TIMEOUT_S) as response:
                metrics = response.read().decode()
            for group, index in re.findall(r"(?m)^dbos_group_commit_index\{(.*)\} (.*)$", metrics):
                committed[group] = max(committed.get(group, 0), int(float(index)))
        if not committed:
            raise BenchError("no node reports a commit index")
        return sum(committed.values())


class WriteBackMount(System):
    """A second mount of a running cluster, with `--write-back`."""

    def __init__(self, cluster: DbosUp) -> None:
        super().__init__(cluster.programs, cluster.folder / "write-back", cluster.port)
        self.cluster = cluster
        self.env = cluster.env

    def mount_command(self) -> list[Word]:
        return [self.programs.dbos, "fs", "mount", self.root, "--write-back"]

    def log_entries(self) -> int:
        return self.cluster.log_entries()


class MooseFs(System):
    """The master syncs each change of a name. Content is not durable when fsync returns.

    A chunk server syncs a closed chunk in a background thread, after it has responded.
    Each host has a chunk server, and the first also has the master.
    """

    needs = ("mfsmaster", "mfschunkserver", "mfsmount", "mfssetgoal")
    synced = True
    mount_options = "mfsnice=0,mfsallowoomkiller,mfsentrycacheto=1"

    def serve(self, host: Host, program: str, state: Path, **settings: object) -> None:
        # By default the servers raise their priority above that of the benchmark.
        settings.update(WORKING_USER="root", WORKING_GROUP="root", NICE_LEVEL=0)
        settings.update(DISABLE_OOM_KILLER=0, DATA_PATH=state)
        config = state / f"{program}.cfg"
        config.write_text("".join(f"{name} = {value}\n" for name, value in settings.items()))
        self.servers.append(self.spawn(program, "-f", "-c", config, host=host))

    def start(self) -> None:
        self.env["LD_LIBRARY_PATH"] = os.pathsep.join(
            map(str, self.programs.peers.glob("moosefs/usr/lib/*-linux-gnu"))
        )
        master = self.data / "master"
        master.mkdir()
        (master / "metadata.mfs").write_text("MFSM NEW")
        (master / "exports.cfg").write_text("* / rw,alldirs,admin,maproot=0:0\n")
        self.serve(
            self.hosts[0],
            "mfsmaster",
            master,
            EXPORTS_FILENAME=master / "exports.cfg",
            CHANGELOG_SAVE_MODE=2 if self.synced else 0,
            MATOCL_LISTEN_PORT=self.port,
            MATOCS_LISTEN_PORT=self.port + 1,
            MATOML_LISTEN_PORT=self.port + 2,
        )
        self.wait_for_port(self.port, self.hosts[0])
        for host in self.hosts:
            self.start_chunk_server(host)

    def start_chunk_server(self, host: Host) -> None:
        state = self.data / host.address
        (state / "chunks").mkdir(parents=True)
        (state / "disks.cfg").write_text(f"{state / 'chunks'}\n")
        self.serve(
            host,
            "mfschunkserver",
            state,
            HDD_CONF_FILENAME=state / "disks.cfg",
            HDD_FSYNC_BEFORE_CLOSE=int(self.synced),
            MASTER_HOST=self.hosts[0].address,
            MASTER_PORT=self.port + 1,
            CSSERV_LISTEN_PORT=self.port + 3,
        )

    def mount_command(self) -> list[Word]:
        master = ["-H", self.hosts[0].address, "-P", str(self.port)]
        return ["mfsmount", "-f", *master, "-o", self.mount_options, self.root]

    def has_chunk_servers(self) -> bool:
        registered = self.log.read_bytes().count(b"chunkserver register end")
        return registered >= len(self.hosts) and os.statvfs(self.root).f_bavail > 0

    def warm_up(self) -> None:
        run(self.programs.find("mfssetgoal") or "mfssetgoal", "1", self.root)
        self.wait_for("the chunk servers", self.has_chunk_servers)
        super().warm_up()


class MooseFsUnsynced(MooseFs):
    """MooseFS with its default durability: neither server syncs before it responds."""

    synced = False


class SeaweedFs(System):
    """Master, volume server and filer in one process. Its embedded filer store does not sync."""

    needs = ("weed",)

    def start(self) -> None:
        flags = [f"-dir={self.data}", "-ip=127.0.0.1", "-ip.bind=127.0.0.1", "-filer"]
        flags += ["-master.telemetry=false", "-master.peers=none"]
        flags += [f"-filer.localSocket={self.folder}/filer.sock"]
        for offset, part in enumerate(("filer", "master", "volume")):
            flags += [f"-{part}.port={self.port + offset}"]
            flags += [f"-{part}.port.grpc={self.port + 10 + offset}"]
        self.servers.append(self.spawn("weed", "server", *flags))
        self.wait_for_port(self.port)
        self.wait_for_port(self.port + 10)

    def mount_command(self) -> list[Word]:
        cache = self.folder / "cache"
        shutil.rmtree(cache, ignore_errors=True)
        cache.mkdir()
        flags = [f"-filer=127.0.0.1:{self.port}.{self.port + 10}", f"-dir={self.root}"]
        flags += [f"-cacheDir={cache}", f"-localSocket={self.folder}/mount.sock"]
        return ["weed", "mount", *flags]


SYSTEMS: dict[str, type[System]] = {
    "dbos": Dbos,
    "dbos-write-back": DbosWriteBack,
    "dbos-up": DbosUp,
    "moosefs": MooseFs,
    "moosefs-unsynced": MooseFsUnsynced,
    "seaweedfs": SeaweedFs,
    "bindfs": Bindfs,
    "local": Local,
}
