"""What all client checks share: the command line, fresh databases and PostgreSQL's programs.

usage: python CHECK.py URL [ORACLE_URL] [unittest arguments]

URL names the server under test, as in postgresql://dbos@127.0.0.1:5432/dbos. ORACLE_URL names a
PostgreSQL server with the same user. Checks that compare two servers need it.
"""

import os
import subprocess
import sys
import unittest
import uuid
from pathlib import Path
from urllib.parse import urlsplit

HERE = Path(__file__).resolve().parent
SHOP = HERE.parent / "sql" / "shop.sql"
TIMEOUT_S = 300

_servers = []


def run(*command, stdin=None, check=True, **environment):
    """Runs a program. With `check`, a failure or any output on stderr fails the test."""
    inherited = {name: value for name, value in os.environ.items() if not name.startswith("PG")}
    done = subprocess.run(
        [str(word) for word in command],
        input=stdin,
        capture_output=True,
        encoding="utf-8",
        timeout=TIMEOUT_S,
        env={**inherited, "LC_ALL": "C.UTF-8", **environment},
    )
    if check and (done.returncode != 0 or done.stderr):
        raise AssertionError(f"{command} ended with {done.returncode}:\n{done.stderr}{done.stdout}")
    return done


def psql(url, *arguments, **options):
    return run("psql", "-X", "-d", url, *arguments, **options)


def query(url, sql):
    """The rows of a query, one per line, with `|` between the values."""
    return psql(url, "-qAt", "-v", "ON_ERROR_STOP=1", "-c", sql).stdout.strip()


def load_shop(url):
    psql(url, "-q", "-v", "ON_ERROR_STOP=1", "-f", SHOP)


class Case(unittest.TestCase):
    """Tests that share one new database, at `url`."""

    maxDiff = None

    @classmethod
    def setUpClass(cls):
        cls.url = cls.new_database()

    @classmethod
    def new_database(cls, oracle=False):
        """Creates a database that lasts until the tests of the class end, and returns its URL."""
        if oracle and len(_servers) < 2:
            raise AssertionError("this check needs ORACLE_URL")
        server = _servers[1 if oracle else 0]
        name = f"client_{uuid.uuid4().hex[:12]}"
        query(server, f"CREATE DATABASE {name}")
        cls.addClassCleanup(query, server, f"DROP DATABASE {name} WITH (FORCE)")
        return urlsplit(server)._replace(path=f"/{name}").geturl()

    @classmethod
    def absent_database(cls):
        """The URL of a database that the client must create. Its removal fails if it has not."""
        name = f"client_{uuid.uuid4().hex[:12]}"
        cls.addClassCleanup(query, _servers[0], f"DROP DATABASE {name} WITH (FORCE)")
        return urlsplit(_servers[0])._replace(path=f"/{name}").geturl()


def main():
    _servers.extend(word for word in sys.argv[1:] if "://" in word)
    if not _servers:
        sys.exit(__doc__)
    unittest.main(argv=[word for word in sys.argv if "://" not in word])
