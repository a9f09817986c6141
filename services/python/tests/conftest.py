"""Private clusters, started from the program that DBOS_BINARY names.

DBOS_TEST_PORT fixes the first of their ports. By default `dbos up` picks free ones.
"""

import os
import secrets
import subprocess
import time
from pathlib import Path

import pytest

import dbos_cluster
from dbos_cluster.discovery import VARIABLES


@pytest.fixture(scope="session")
def dbos(tmp_path_factory):
    """Runs a command, and returns its output."""
    binary = Path(os.environ["DBOS_BINARY"]).absolute()

    def run(*words, stdin=b""):
        return subprocess.check_output([binary, *words], input=stdin)

    with pytest.MonkeyPatch.context() as patch:
        patch.setenv("XDG_DATA_HOME", str(tmp_path_factory.mktemp("data")))
        patch.setenv("PATH", str(binary.parent), prepend=os.pathsep)
        for variable in VARIABLES:
            patch.delenv(variable, raising=False)
        yield run


@pytest.fixture(scope="session")
def start_cluster(dbos):
    names = []

    def start(name, *flags):
        if port := os.environ.get("DBOS_TEST_PORT"):
            flags += (f"--port={int(port) + 10 * len(names)}",)
        names.append(name)
        dbos("up", "--name", name, "--no-dashboard", *flags)

    yield start
    for name in names:
        dbos("cluster", "destroy", "--name", name, "--yes")


@pytest.fixture(scope="session")
def cluster(start_cluster):
    start_cluster("default", "--nodes=1")
    with dbos_cluster.connect() as cluster:
        yield cluster


@pytest.fixture
def name():
    return f"t{secrets.token_hex(6)}"


@pytest.fixture
def root():
    return Path(__file__).parents[3]


@pytest.fixture
def eventually():
    def wait(condition):
        deadline = time.monotonic() + 60
        while not condition():
            assert time.monotonic() < deadline
            time.sleep(0.05)

    return wait
