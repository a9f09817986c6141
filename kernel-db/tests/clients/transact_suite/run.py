"""Compares the results of DBOS Transact for Python's own tests on PostgreSQL and on the kernel.

The servers listen on this machine, and accept the user postgres without a password. Each runs a
share of the cases. The tests drop databases and roles, so use only disposable servers.
"""

import argparse
import signal
import sys
from pathlib import Path

import shards

PERCENT_MIN = 97
# A comparison with fewer cases means that the runner or the environment is broken.
BASELINE_MIN = 1400


def passed(results: dict[str, shards.Result]) -> set[str]:
    return {name for name, result in results.items() if result["outcome"] == "passed"}


def run_twice(
    package: Path, ports: list[int], folder: Path, only: list[str] | None = None
) -> dict[str, shards.Result]:
    """Runs the cases in parallel, and then each unexpected failure once more with no other load.

    Some cases assert how long an operation takes, and fail on a busy machine.
    """
    results = shards.run(package, ports, folder, only)
    failed = {name for name, result in results.items() if result["outcome"] == "failed"}
    if unexpected := sorted(failed - set(shards.read_list("remaining.toml"))):
        second_folder = folder.with_name(f"{folder.name}-again")
        second = shards.run(package, ports[:1], second_folder, unexpected)
        for name in sorted(passed(second)):
            print(f"{folder.name}: passed only at the second attempt: {name}")
        results |= second
    return results


def compare(baseline: set[str], kernel: dict[str, shards.Result]) -> list[str]:
    """Prints the counts, and returns the requirements that the kernel does not meet."""
    listed = shards.read_list("remaining.toml")
    remaining = baseline - passed(kernel)
    count = len(baseline) - len(remaining)
    print(f"{count} of the {len(baseline)} cases that pass on PostgreSQL pass on the kernel")
    for name in sorted(set(listed) & passed(kernel)):
        print(f"passed, although remaining.toml lists it: {name}")
    problems = [
        f"{name} is not in remaining.toml:\n{kernel[name]['error'] or 'skipped'}"
        for name in sorted(remaining - set(listed))
    ]
    if 100 * count < PERCENT_MIN * len(baseline):
        problems.append(f"fewer than {PERCENT_MIN} % of the cases pass")
    return problems


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("package", type=Path, help="the library's source package")
    parser.add_argument("results", type=Path, help="a folder for each case's log and outcome")
    parser.add_argument("--postgres", type=int, nargs="+", required=True, metavar="PORT")
    parser.add_argument("--kernel", type=int, nargs="+", required=True, metavar="PORT")
    arguments = parser.parse_args()
    package, results = arguments.package, arguments.results.resolve()
    # An exception, unlike the default action, stops the workers too.
    signal.signal(signal.SIGTERM, lambda number, _: sys.exit(128 + number))

    baseline = passed(run_twice(package, arguments.postgres, results / "postgres"))
    if len(baseline) < BASELINE_MIN:
        sys.exit(f"only {len(baseline)} cases pass on PostgreSQL: see {results}")
    kernel = run_twice(package, arguments.kernel, results / "kernel", sorted(baseline))
    if problems := compare(baseline, kernel):
        sys.exit("\n\n".join([*problems, f"the logs are in {results}"]))


if __name__ == "__main__":
    main()
