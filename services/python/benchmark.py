"""Compares `Executor.map` with ProcessPoolExecutor. Times include start-up and shutdown."""

import argparse
import os
import statistics
import time
from collections.abc import Callable
from concurrent.futures import Executor, ProcessPoolExecutor

import dbos_cluster


def work(number: int) -> int:
    """Computes for 10 ms of processor time."""
    end = time.process_time() + 0.01
    while time.process_time() < end:
        pass
    return number


def measure(start_executor: Callable[[int], Executor], workers: int, calls: int) -> float:
    start = time.perf_counter()
    with start_executor(workers) as executor:
        results = list(executor.map(work, range(calls)))
    assert results == list(range(calls))
    return calls / (time.perf_counter() - start)


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("--name", help="a local cluster")
    parser.add_argument("--target", help="a postgres:// URL")
    parser.add_argument("--workers", type=int, default=os.cpu_count())
    parser.add_argument("--calls", type=int, default=2000)
    parser.add_argument("--pairs", type=int, default=5)
    args = parser.parse_args()
    ours, theirs = [], []
    with dbos_cluster.connect(args.target, name=args.name) as cluster:
        for _ in range(args.pairs):
            theirs.append(measure(ProcessPoolExecutor, args.workers, args.calls))
            ours.append(measure(cluster.executor, args.workers, args.calls))
    for name, rates in (("ProcessPoolExecutor", theirs), ("dbos_cluster", ours)):
        median = statistics.median(rates)
        print(f"{name}: {median:.1f} calls/s ({min(rates):.1f} to {max(rates):.1f})")
    print(f"ratio of the medians: {statistics.median(ours) / statistics.median(theirs):.2f}")


if __name__ == "__main__":
    main()
