"""Tests the examples for Spark and Ray, or measures Spark's. Run it with target/spark/bin/python.

It needs root: it runs in a network namespace with only the loopback interface, because Ray listens
on every address. After a failure, it leaves its directory with all logs.
"""

import argparse
import os
import shutil
import signal
import subprocess
import sys
import tempfile
import time
from pathlib import Path

import speed
from scenarios import SCENARIOS
from testbed import Testbed

IN_NAMESPACE = "--in-namespace"


def parse_arguments() -> argparse.Namespace:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("dbos", type=Path, help="the binary to test")
    parser.add_argument("--only", default="", help="run the scenarios with this in their names")
    parser.add_argument("--speed", action="store_true", help="compare with Spark started by hand")
    parser.add_argument("--pairs", type=int, default=5, help="alternating pairs for --speed")
    parser.add_argument(IN_NAMESPACE, action="store_true", help=argparse.SUPPRESS)
    options = parser.parse_args()
    if not options.dbos.is_file():
        parser.error(f"{options.dbos} is not a file")
    if not any(options.only in scenario.__name__ for scenario in SCENARIOS):
        parser.error(f"no scenario has {options.only!r} in its name")
    if options.pairs < 1:
        parser.error("--pairs must be at least 1")
    if os.geteuid() != 0:
        parser.error("the network namespace needs root")
    return options


def run_scenarios(bed: Testbed, only: str) -> None:
    for scenario in SCENARIOS:
        if only in scenario.__name__:
            start = time.monotonic()
            scenario(bed)
            bed.check_clean()
            print(f"ok {scenario.__name__} ({time.monotonic() - start:.0f} s)", flush=True)


def main() -> int:
    options = parse_arguments()
    if not options.in_namespace:
        os.execvp("unshare", ["unshare", "--net", sys.executable, *sys.argv, IN_NAMESPACE])
    subprocess.run(["ip", "link", "set", "lo", "up"], check=True)
    # A script's background job ignores SIGINT, and the launchers would inherit that.
    signal.signal(signal.SIGINT, signal.default_int_handler)

    # Ray puts Unix sockets below this, and their paths have at most 107 bytes.
    directory = Path(tempfile.mkdtemp(prefix="t", dir="/tmp"))
    print(f"the logs are in {directory}", flush=True)
    bed = Testbed(directory)
    passed = True
    with bed.running(options.dbos.resolve()):
        if options.speed:
            passed = speed.compare(bed, options.pairs)
        else:
            run_scenarios(bed, options.only)
    shutil.rmtree(directory)
    return 0 if passed else 1


if __name__ == "__main__":
    sys.exit(main())
