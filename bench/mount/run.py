#!/usr/bin/env python3
"""Compares the speed of `dbos fs mount` with MooseFS, SeaweedFS, bindfs and the local file system.

Each round gives every system one turn on new servers, and every other round runs in reverse order.
A result is the median of the rounds, with their range. A ratio divides the rate of dbos by the
other system's rate in the same round. The row `directory` compares each system with itself: it
divides the time in the larger directory by the time in the smaller one.

The benchmark needs root. It runs in its own network, mount and process namespaces, so no server
and no mount outlives it.
"""

import argparse
import json
import shutil
import statistics
import sys
import tempfile
from collections import defaultdict
from pathlib import Path

import workloads
from harness import Missing, add_paths, isolate, positive, require, start
from systems import MOOSEFS_ADDRESS, SYSTEMS, Programs, System, run

ROWS = ("small", "unpack", "git", "sequential", "cached", "directory")
# The directory row runs two servers at once.
PORTS = (5440, 5460)

# The rates of each round, by measure and then by system.
Samples = dict[str, dict[str, list[float]]]


def parse_arguments() -> argparse.Namespace:
    parser = argparse.ArgumentParser(
        description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter
    )
    parser.add_argument("--rows", nargs="+", choices=ROWS, default=ROWS, help="[default: all]")
    parser.add_argument(
        "--systems",
        nargs="+",
        choices=SYSTEMS,
        help="[default: all that are installed; for the directory row, dbos]",
    )
    for name, default, text in (
        ("--pairs", 5, "rounds"),
        ("--files", 2000, "files for each operation of the small, cached and directory rows"),
        ("--tree-files", 5000, "files in the tree of the unpack and git rows"),
        ("--mib", 1024, "size of the sequential row's file"),
        ("--cached-mib", 64, "size of the cached row's large file"),
        ("--entries", 1_000_000, "entries of the larger directory; the smaller has a tenth"),
    ):
        parser.add_argument(name, type=positive, default=default, help=f"{text} [{default:,}]")
    add_paths(parser)
    parser.add_argument("--json", action="store_true", help="print every sample as JSON")
    arguments = parser.parse_args()
    if arguments.entries < 10:
        parser.error("--entries must be at least 10")
    return arguments


class Series:
    """The runs of one invocation."""

    def __init__(self, arguments: argparse.Namespace, scratch: Path) -> None:
        self.arguments = arguments
        self.scratch = scratch
        self.programs = Programs(arguments.dbos.resolve(), arguments.peers.resolve())
        self.samples: Samples = defaultdict(lambda: defaultdict(list))
        self.directories: Samples = defaultdict(lambda: defaultdict(list))
        self.fdatasync_us: list[float] = []

    def installed(self) -> list[str]:
        names = []
        for name in dict.fromkeys(self.arguments.systems or SYSTEMS):
            if self.arguments.systems:
                require(self.programs, name, SYSTEMS[name])
            if lack := SYSTEMS[name].lacks(self.programs):
                print(f"{name} is left out: it needs {lack}", file=sys.stderr)
            else:
                names.append(name)
        return names

    def system(self, name: str, port: int) -> System:
        return SYSTEMS[name](self.programs, self.scratch / f"{name}-{port}", port)

    def record(self, samples: Samples, name: str, rates: workloads.Rates) -> None:
        self.fdatasync_us.append(workloads.fdatasync_us(self.scratch))
        for measure, rate in rates.items():
            samples[measure][name].append(rate)
            print(f"  {name}: {measure}: {rate:,.0f}", file=sys.stderr)

    def compare_systems(self, names: list[str]) -> None:
        arguments, archive = self.arguments, self.scratch / "tree.tar"
        has_tree = not {"unpack", "git"}.isdisjoint(arguments.rows)
        if has_tree:
            workloads.write_source_archive(archive, arguments.tree_files)
        repository = self.scratch / "repository"
        if "git" in arguments.rows:
            workloads.commit_archive(archive, repository)
        for turn in range(arguments.pairs):
            print(f"round {turn + 1} of {arguments.pairs}", file=sys.stderr)
            for name in reversed(names) if turn % 2 else names:
                rates: workloads.Rates = {}
                with self.system(name, PORTS[0]) as system:
                    self.fdatasync_us.append(workloads.fdatasync_us(self.scratch))
                    if "small" in arguments.rows:
                        rates |= workloads.small_files(system, arguments.files)
                    if has_tree:
                        rates |= workloads.unpack(system, archive, arguments.tree_files)
                    if "git" in arguments.rows:
                        rates |= workloads.git_status(system, repository, arguments.tree_files)
                    if "cached" in arguments.rows:
                        rates |= workloads.cached(system, arguments.files, arguments.cached_mib)
                    if "sequential" in arguments.rows:
                        rates |= workloads.sequential(system, arguments.mib)
                self.record(self.samples, name, rates)

    def compare_directories(self, name: str) -> None:
        """Gives each directory its own server, so that the tables differ in size too."""
        entries = self.arguments.entries
        with self.system(name, PORTS[0]) as small, self.system(name, PORTS[1]) as large:
            sides = [(small, entries // 10), (large, entries)]
            for system, size in sides:
                print(f"{name}: filling a directory with {size:,} entries", file=sys.stderr)
                workloads.fill_directory(system, size)
            count = min(self.arguments.files, entries // 10)
            for turn in range(self.arguments.pairs):
                for system, size in reversed(sides) if turn % 2 else sides:
                    rates = workloads.directory(system, size, count, turn)
                    rates = {f"{name}: {measure}": rate for measure, rate in rates.items()}
                    self.record(self.directories, f"{size:,} entries", rates)

    def run(self) -> None:
        names = self.installed()
        if set(self.arguments.rows) != {"directory"}:
            self.compare_systems(names)
        if "directory" in self.arguments.rows:
            for name in names if self.arguments.systems else ["dbos"]:
                self.compare_directories(name)


def spread(values: list[float], style: str) -> str:
    return f"{statistics.median(values):{style}} ({min(values):{style}} to {max(values):{style}})"


def print_table(samples: Samples, heading: str, base: str) -> None:
    """Prints Markdown. The last column divides the rates of `base` by those of the line."""
    if not samples:
        return
    print(f"| Measure | On | Rate | {heading} |\n|---|---|---|---|")
    for measure, sides in samples.items():
        for name, rates in sides.items():
            ratio = ""
            if name != base and base in sides:
                ratio = spread([a / b for a, b in zip(sides[base], rates, strict=True)], "#.3g")
            print(f"| {measure} | {name} | {spread(rates, ',.0f')} | {ratio} |")
    print()


def report(series: Series) -> None:
    local = run("findmnt", "--noheadings", "--output=FSTYPE", "--target", series.scratch).split()[0]
    if series.arguments.json:
        rates = {"systems": series.samples, "directories": series.directories}
        print(json.dumps({**rates, "local": local, "fdatasync_us": series.fdatasync_us}))
        return
    print_table(series.samples, "Rate of dbos / this rate", "dbos")
    smaller = f"{series.arguments.entries // 10:,} entries"
    print_table(series.directories, f"Time / time with {smaller}", smaller)
    if any("moosefs" in sides for sides in series.samples.values()):
        print("MooseFS syncs content after fsync has returned, so its writes are not durable.")
    print(f"Rounds: {series.arguments.pairs}. The local file system is {local}.")
    print(f"Its fdatasync of 4 KiB took {spread(series.fdatasync_us, ',.0f')} µs.")


def main() -> None:
    arguments = parse_arguments()
    isolate(arguments)
    if "git" in arguments.rows and not shutil.which("git"):
        raise Missing("the row git needs git")
    run("ip", "address", "add", f"{MOOSEFS_ADDRESS}/32", "dev", "lo")
    with tempfile.TemporaryDirectory(prefix="mount-bench-", dir=arguments.scratch) as scratch:
        series = Series(arguments, Path(scratch).resolve())
        series.run()
        report(series)


if __name__ == "__main__":
    start(main)
