"""Runs an unmodified application in a new database of the server at URL, and checks its results.

scripts/build/applications.sh installs the applications. Each has one program in scenarios/, which
starts in an empty folder with DATABASE_URL set, and fails if a result is wrong. A scenario switches
off its application's telemetry and update checks, and lets it listen only on loopback.
"""

import argparse
import contextlib
import os
import re
import signal
import subprocess
import sys
import tempfile
import uuid
from pathlib import Path
from urllib.parse import urlsplit

from scenarios.support import query

HERE = Path(__file__).resolve().parent
PART_OF_LANGUAGE = {".cjs": "node", ".go": "go", ".java": "java"}
# The other scenarios in Python have parts of their own.
PART_OF_APPLICATION = {
    "activerecord": "debian",
    "golang_migrate": "go",
    "goose": "go",
    "jooq": "java",
    "liquibase": "java",
    "miniflux": "go",
    "powerdns": "debian",
}
TIMED = ["airflow", "wagtail"]
TIMEOUT_S = 1800


def name_of(path):
    """The scenario use_pgx.go is `pgx`, and UseSpringBatch.java is `spring_batch`."""
    return re.sub(r"\B(?=[A-Z])", "_", path.stem).lower().removeprefix("use_")


SCENARIOS = {name_of(path): path for path in HERE.glob("scenarios/[Uu]se*")}


def part_of(name):
    """The part of applications.sh that installs an application."""
    return PART_OF_APPLICATION.get(name) or PART_OF_LANGUAGE.get(SCENARIOS[name].suffix, name)


def environment(installed, part):
    """Only these variables are set, so that the user's configuration has no effect."""

    def folders(*patterns):
        return os.pathsep.join(str(path) for each in patterns for path in installed.glob(each))

    programs = folders(
        f"{part}/bin", f"{part}/usr/*bin", f"{part}/node_modules/.bin", "node/node_modules/.bin"
    )
    return {
        "APPLICATION": str(installed / part),
        "PATH": programs + os.pathsep + os.environ["PATH"],
        "LD_LIBRARY_PATH": folders(f"{part}/usr/lib/*-linux-gnu"),
        "GEM_PATH": folders("debian/usr/**/rubygems-integration/*", "debian/usr/lib/ruby/gems/*")
        + os.pathsep,
        "RUBYLIB": folders(
            "debian/usr/lib/ruby/vendor_ruby",
            "debian/usr/lib/*/ruby/vendor_ruby/*",
            # The standard library is here too if the system has no Ruby.
            "debian/usr/lib/ruby/[0-9]*",
            "debian/usr/lib/*/ruby/[0-9]*",
        ),
        "NODE_PATH": str(installed / "node/node_modules"),
        "CLASSPATH": os.pathsep.join([str(installed / "java"), str(installed / "java/lib/*")]),
        "PYTHONPATH": str(HERE / "scenarios"),
        "PYTHONPYCACHEPREFIX": str(installed / "bytecode"),
        "LC_ALL": "C.UTF-8",
        "TZ": "UTC",
        "DO_NOT_TRACK": "1",
        "REDGATE_DISABLE_TELEMETRY": "true",
    }


@contextlib.contextmanager
def new_database(server, application, keep):
    name = f"{application}_{uuid.uuid4().hex[:8]}"
    # Synapse refuses every other locale.
    query(f"CREATE DATABASE {name} TEMPLATE template0 ENCODING 'UTF8' LOCALE 'C'", server)
    try:
        yield urlsplit(server)._replace(scheme="postgresql", path=f"/{name}").geturl()
    finally:
        if keep:
            print(f"kept the database {name}", file=sys.stderr)
        else:
            query(f"DROP DATABASE {name} WITH (FORCE)", server)


def command_of(path):
    """applications.sh has compiled the scenarios in Go and Java."""
    if path.suffix == ".go":
        return [path.stem]
    if path.suffix == ".java":
        return ["java", f"scenarios.{path.stem}"]
    return [{".py": "python3", ".cjs": "node", ".rb": "ruby"}[path.suffix], path]


def run_scenario(path, arguments, variables):
    """Returns the exit code, after ending all processes that the scenario has left."""
    with tempfile.TemporaryDirectory(prefix="dbos-application-") as home:
        process = subprocess.Popen(
            [*command_of(path), *arguments],
            cwd=home,
            env={**variables, "HOME": home, "TMPDIR": home},
            stdin=subprocess.DEVNULL,
            start_new_session=True,
        )
        try:
            return process.wait(TIMEOUT_S)
        finally:
            with contextlib.suppress(ProcessLookupError):
                os.killpg(process.pid, signal.SIGKILL)


def main():
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("name", choices=sorted(SCENARIOS))
    parser.add_argument("url", metavar="URL", help="as in postgresql://dbos@127.0.0.1:5440/dbos")
    parser.add_argument("--installed", type=Path, default=HERE.parents[3] / "target/applications")
    parser.add_argument("--keep", action="store_true", help="do not drop the database")
    parser.add_argument(
        "--time-migration", action="store_true", help="only migrate, and print the seconds"
    )
    args = parser.parse_args()
    if args.time_migration and args.name not in TIMED:
        parser.error(f"--time-migration needs {' or '.join(TIMED)}")
    installed, part = args.installed.resolve(), part_of(args.name)
    if not (installed / part / "installed").exists():
        sys.exit(f"{args.name} is missing: run scripts/build/applications.sh {installed} {part}")
    signal.signal(signal.SIGTERM, signal.default_int_handler)
    arguments = ["--time-migration"] if args.time_migration else []
    with new_database(args.url, args.name, args.keep) as url:
        variables = {**environment(installed, part), "DATABASE_URL": url}
        if "PGPASSWORD" in os.environ:
            variables["PGPASSWORD"] = os.environ["PGPASSWORD"]
        sys.exit(run_scenario(SCENARIOS[args.name], arguments, variables))


if __name__ == "__main__":
    main()
