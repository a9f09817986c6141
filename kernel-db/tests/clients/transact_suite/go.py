"""Compares the results of DBOS Transact for Go's own tests on PostgreSQL and on the kernel.

The servers listen on this machine, and accept the user postgres without a password. Each runs a
share of the test functions. The tests drop databases and roles, so use only disposable servers.
A case is a function or a subtest that has no subtests.
"""

import argparse
import queue
import re
import shutil
import subprocess
import sys
import tempfile
import tomllib
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path

import psycopg

LISTS = tomllib.loads(Path(__file__).with_suffix(".toml").read_text())
DATABASE = "suite"
FUNCTION_TIMEOUT_S = 300
# A comparison with fewer cases means that the runner or the environment is broken.
BASELINE_MIN = 800
OUTCOME = re.compile(r"^ *--- (PASS|FAIL|SKIP): (\S+) \(", re.MULTILINE)

# PASS, FAIL or SKIP, by the name of a function or subtest.
Outcomes = dict[str, str]


def list_functions(programs: Path) -> dict[str, Path]:
    """The test program of each function that is not excluded."""
    functions = {}
    for program in sorted(programs.glob("*.test")):
        for name in subprocess.check_output([program, "-test.list=^Test"], text=True).split():
            if name not in LISTS["excluded"]:
                functions[name] = program
    return functions


def run_function(name: str, program: Path, port: int, folder: Path) -> Outcomes:
    """Runs a function in a process and a database of its own, so a failure affects no other."""
    server = f"postgres://postgres:dbos@127.0.0.1:{port}"
    with psycopg.connect(f"{server}/postgres", autocommit=True) as connection:
        connection.execute(f"DROP DATABASE IF EXISTS {DATABASE} WITH (FORCE)")
        connection.execute(f"CREATE DATABASE {DATABASE}")
    log = folder / f"{name}.log"
    with tempfile.TemporaryDirectory() as home, log.open("w") as output:
        # The caller's PG*, DBOS* and proxy variables could name other servers.
        environment = {
            "HOME": home,
            "TMPDIR": home,
            "DBOS_SYSTEM_DATABASE_URL": f"{server}/{DATABASE}?sslmode=disable",
        }
        options = ["-test.v", f"-test.run=^{name}$", f"-test.timeout={FUNCTION_TIMEOUT_S}s"]
        subprocess.run([program, *options], cwd=home, env=environment, stdout=output, stderr=output)
    found = OUTCOME.findall(log.read_text(errors="replace"))
    # A function that panics or exceeds its time may print no outcome.
    outcomes = {name: "FAIL"} | {case: outcome for outcome, case in found}
    print(f"{folder.name}: {outcomes[name]} {name}", flush=True)
    return outcomes


def run(functions: dict[str, Path], ports: list[int], folder: Path) -> Outcomes:
    """Runs one function at a time on each server. Each leaves its log in `folder`."""
    shutil.rmtree(folder, ignore_errors=True)
    folder.mkdir(parents=True)
    idle_ports: queue.Queue[int] = queue.Queue()
    for port in ports:
        idle_ports.put(port)

    def run_on_idle_server(name: str) -> Outcomes:
        port = idle_ports.get()
        try:
            return run_function(name, functions[name], port, folder)
        finally:
            idle_ports.put(port)

    outcomes: Outcomes = {}
    with ThreadPoolExecutor(len(ports)) as pool:
        for found in pool.map(run_on_idle_server, functions):
            outcomes |= found
    return outcomes


def cases(outcomes: Outcomes, wanted: str) -> set[str]:
    """The cases with an outcome. A parent that fails by itself counts as a case too."""
    names = {name for name, outcome in outcomes.items() if outcome == wanted}
    parents = {name[:end] for name in names for end, letter in enumerate(name) if letter == "/"}
    return names - parents


def run_twice(functions: dict[str, Path], ports: list[int], folder: Path) -> Outcomes:
    """Runs the functions in parallel, and then each unexpected failure once more, alone.

    Some cases assert how long an operation takes, and fail on a busy machine.
    """
    first = run(functions, ports, folder)
    unexpected = cases(first, "FAIL") - set(LISTS["remaining"])
    repeated = {name.partition("/")[0] for name in unexpected}
    again = {name: functions[name] for name in sorted(repeated)}
    second = run(again, ports[:1], folder.with_name(f"{folder.name}-again"))
    for name in sorted(unexpected & cases(second, "PASS")):
        print(f"{folder.name}: passed only at the second attempt: {name}")
    return first | {name: outcome for name, outcome in second.items() if first.get(name) != "PASS"}


def compare(postgres: Outcomes, kernel: Outcomes) -> list[str]:
    """Prints the counts, and returns the cases that fail only on the kernel and are not listed."""
    baseline = cases(postgres, "PASS")
    remaining = {name for name in baseline if kernel.get(name) != "PASS"}
    count = len(baseline) - len(remaining)
    print(f"{count} of the {len(baseline)} cases that pass on PostgreSQL pass on the kernel")
    for name in sorted(cases(postgres, "FAIL")):
        print(f"failed on PostgreSQL: {name}")
    for name in sorted(set(LISTS["remaining"]) & cases(kernel, "PASS")):
        print(f"passed, although go.toml lists it: {name}")
    remaining |= {name for name in cases(kernel, "FAIL") if postgres.get(name) == "PASS"}
    return sorted(remaining - set(LISTS["remaining"]))


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("programs", type=Path, help="the folder with the compiled *.test programs")
    parser.add_argument("results", type=Path, help="a folder for each function's log")
    parser.add_argument("--postgres", type=int, nargs="+", required=True, metavar="PORT")
    parser.add_argument("--kernel", type=int, nargs="+", required=True, metavar="PORT")
    arguments = parser.parse_args()
    results = arguments.results.resolve()
    functions = list_functions(arguments.programs.resolve())
    if not functions:
        sys.exit(f"{arguments.programs} has no tests: run make setup-transact")

    postgres = run_twice(functions, arguments.postgres, results / "postgres")
    if (count := len(cases(postgres, "PASS"))) < BASELINE_MIN:
        sys.exit(f"only {count} cases pass on PostgreSQL: see {results}")
    kernel = run_twice(functions, arguments.kernel, results / "kernel")
    if unlisted := compare(postgres, kernel):
        problems = [f"{name} fails on the kernel, and is not in go.toml" for name in unlisted]
        sys.exit("\n".join([*problems, f"the logs are in {results}"]))


if __name__ == "__main__":
    main()
