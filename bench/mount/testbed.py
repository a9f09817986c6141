#!/usr/bin/env python3
"""Runs DBOS or MooseFS on several hosts with shaped links, for Figures 11 and 12 of the report.

When the servers are ready, it prints one line of JSON: `url` for DBOS, or `root` for the mount
of MooseFS. A client joins the network namespace of this process, and finds the mount below its
/proc/PID/root. Each line on standard input is a rate in bit/s for every link, and is answered
with a line. At the end of the input, the servers, the namespaces and the data are removed.

Neither system syncs, and each keeps one copy of the data. It needs root.
"""

import argparse
import json
import re
import sys
import tempfile
from collections.abc import Sequence
from pathlib import Path

import links
from harness import Missing, add_paths, isolate, positive, require, start
from systems import BenchError, Host, MooseFsUnsynced, Programs, run

PORT = 5440


class LinkedDbos:
    """A cluster that is formed as on separate machines, so it has TLS."""

    def __init__(self, programs: Programs, folder: Path, hosts: Sequence[Host]) -> None:
        self.programs = programs
        self.folder = folder
        self.hosts = hosts
        self.first = hosts[0]

    def cluster(self, host: Host, *args: str, stdin: str = "") -> str:
        home = f"XDG_DATA_HOME={self.folder / host.address}"
        return run(*host.enter, "env", home, self.programs.dbos, "cluster", *args, stdin=stdin)

    def start(self, partitions: int, cores: int) -> str:
        """Returns a URL. Partitions are added last, which deals them to the nodes in turn."""
        shape = ["--partitions", "1", "--replicas", "1", "--durability", "memory"]
        init = self.cluster(self.first, "init", "--json", "--listen", self.first.address, *shape)
        for host in self.hosts[1:]:
            self.cluster(host, "join", self.first.address, stdin=json.loads(init)["token"] + "\n")
        if partitions > 1:
            self.cluster(self.first, "repartition", str(partitions), "--pace", "100")
        self.configure(history_window_s=0, cores=cores)
        status = json.loads(self.cluster(self.first, "status", "--json"))
        leaders = [partition["leader"] for partition in status["dbos.partitions"]]
        count = len(self.hosts)
        if (
            len(set(leaders[:count])) < min(count, partitions)
            or leaders[count:] != leaders[:-count]
        ):
            raise BenchError(f"the nodes do not lead the partitions in turn: {leaders}")
        return str(status["nodes"][0]["url"])

    def configure(self, **settings: int) -> None:
        for host in self.hosts:
            (config,) = (self.folder / host.address).glob("dbos/default/node-*/config.toml")
            text = config.read_text()
            for name, value in settings.items():
                text, count = re.subn(rf"(?m)^{name} = .*$", f"{name} = {value}", text)
                if count != 1:
                    raise BenchError(f"{config} does not set {name}")
            config.write_text(text)
        self.cluster(self.first, "restart", "--rolling")

    def stop(self) -> None:
        for host in self.hosts:
            self.cluster(host, "destroy", "--all", "--yes")


class LinkedMooseFs(MooseFsUnsynced):
    """The client has no page cache, so every read crosses a link."""

    mount_options = MooseFsUnsynced.mount_options + ",mfscachemode=DIRECT"


def serve(network: links.Network, ready: dict[str, object]) -> None:
    print(json.dumps(ready), flush=True)
    for line in sys.stdin:
        if not line.strip().isdecimal():
            raise BenchError(f"{line.strip()!r} is not a rate in bit/s")
        network.shape(int(line))
        print("shaped", flush=True)


def parse_arguments() -> argparse.Namespace:
    parser = argparse.ArgumentParser(
        description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter
    )
    parser.add_argument("system", choices=("dbos", "moosefs"))
    parser.add_argument("--hosts", type=positive, default=1, help="servers [1]")
    parser.add_argument("--partitions", type=positive, default=8, help="partitions of DBOS [8]")
    parser.add_argument("--cores", type=int, default=0, help="the setting of DBOS's nodes [0]")
    add_paths(parser)
    arguments = parser.parse_args()
    if arguments.hosts > links.HOSTS_MAX:
        parser.error(f"--hosts must be at most {links.HOSTS_MAX}")
    return arguments


def main() -> None:
    arguments = parse_arguments()
    programs = Programs(arguments.dbos.resolve(), arguments.peers.resolve())
    isolate(arguments, "nsenter", "tc")
    if arguments.system == "moosefs":
        require(programs, "moosefs", LinkedMooseFs)
    if error := links.missing_support():
        raise Missing(f"shaped links need a Linux with bridge, veth and tbf: {error}")
    network = links.Network(arguments.hosts)
    with tempfile.TemporaryDirectory(
        prefix="testbed-", dir=arguments.scratch, ignore_cleanup_errors=True
    ) as scratch:
        folder = Path(scratch).resolve()
        if arguments.system == "moosefs":
            with LinkedMooseFs(programs, folder / "moosefs", PORT, network.hosts) as system:
                serve(network, {"root": str(system.root)})
            return
        cluster = LinkedDbos(programs, folder, network.hosts)
        try:
            serve(network, {"url": cluster.start(arguments.partitions, arguments.cores)})
        finally:
            cluster.stop()


if __name__ == "__main__":
    start(main)
