"""What the Python scenarios share. It needs only the standard library and psql."""

import contextlib
import json
import os
import socket
import subprocess
import sys
import time
import urllib.error
import urllib.request
from urllib.parse import unquote, urlsplit

URL = os.environ.get("DATABASE_URL", "")
DEADLINE_S = 600


def connection():
    """The parts of URL, under libpq's names."""
    parts = urlsplit(URL)
    return {
        "host": unquote(parts.hostname),
        "port": parts.port or 5432,
        "user": unquote(parts.username),
        "password": unquote(parts.password or ""),
        "dbname": parts.path[1:],
    }


def sqlalchemy_url(driver):
    return URL.replace("postgresql:", f"postgresql+{driver}:", 1)


def equal(actual, expected):
    assert actual == expected, f"got {actual!r}, expected {expected!r}"


def run(*command):
    """Runs a program that must succeed, and returns its standard output."""
    done = subprocess.run(command, capture_output=True, encoding="utf-8")
    assert done.returncode == 0, f"{command} failed:\n{done.stdout}{done.stderr}"
    return done.stdout.strip()


def query(sql, url=URL):
    """The rows of a query, with `|` between the values."""
    return run("psql", "-XqAt", "-d", url, "-c", sql).splitlines()


def migrate(*command):
    """Runs a migration. With --time-migration, it prints the seconds and ends the scenario."""
    start = time.monotonic()
    run(*command)
    if "--time-migration" in sys.argv:
        print(time.monotonic() - start)
        sys.exit()


def wait_for(condition):
    """Returns the first true value of `condition`."""
    deadline = time.monotonic() + DEADLINE_S
    while not (value := condition()):
        assert time.monotonic() < deadline, f"not reached in {DEADLINE_S} s"
        time.sleep(0.5)
    return value


def free_port():
    with socket.create_server(("127.0.0.1", 0)) as listener:
        return listener.getsockname()[1]


@contextlib.contextmanager
def server(*command, port=None):
    """Runs a program in the background, and waits until it listens on `port`."""

    def listens():
        assert process.poll() is None, f"{command} has ended"
        with socket.socket() as probe:
            return probe.connect_ex(("127.0.0.1", port)) == 0

    process = subprocess.Popen(command)
    try:
        if port:
            wait_for(listens)
        yield process
    finally:
        process.terminate()
        process.wait(DEADLINE_S)


def json_api(port, prefix, **headers):
    """A function that calls a local HTTP API. A call must succeed, or return the status `fails`."""

    def call(method, path, body=None, fails=None):
        request = urllib.request.Request(
            f"http://127.0.0.1:{port}{prefix}{path}",
            data=None if body is None else json.dumps(body).encode(),
            headers={"Content-Type": "application/json", **headers},
            method=method,
        )
        try:
            with urllib.request.urlopen(request, timeout=DEADLINE_S) as response:
                assert fails is None, f"{method} {path} succeeded"
                return json.loads(response.read() or "null")
        except urllib.error.HTTPError as error:
            assert error.code == fails, f"{method} {path}: {error.code} {error.read()}"

    return call
