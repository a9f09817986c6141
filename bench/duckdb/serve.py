"""Runs statements on DuckDB for `dbos bench analytics`.

usage: serve.py DATABASE

The first line of output has the version, and each further line answers one line of input. A request
is SQL in a JSON string. A response has "ms" and "rows", or "error".
"""

import datetime
import importlib
import importlib.resources
import json
import sys
import time
from typing import Any


def connect(database: str) -> tuple[Any, str]:
    duckdb = importlib.import_module("duckdb")
    connection = duckdb.connect(database, config={"autoinstall_known_extensions": False})
    version = f"v{duckdb.__version__}"
    extensions = importlib.resources.files("duckdb_extension_tpch") / "extensions"
    connection.load_extension(str(extensions / version / "tpch.duckdb_extension"))
    connection.execute("SET enable_progress_bar = false")
    return connection, f"DuckDB {version}"


def encoded(value: object) -> object:
    """Exact values become PostgreSQL's text. The reader compares the others with a tolerance."""
    if value is None or isinstance(value, float):
        return value
    if isinstance(value, datetime.timedelta):
        return {"seconds": value.total_seconds()}
    return str(value)


def run(connection: Any, sql: str) -> dict[str, object]:
    start = time.perf_counter()
    rows = connection.execute(sql).fetchall()
    ms = (time.perf_counter() - start) * 1000
    return {"ms": ms, "rows": [[encoded(value) for value in row] for row in rows]}


def main() -> None:
    try:
        connection, version = connect(sys.argv[1])
    except Exception as error:
        print(json.dumps({"error": str(error)}), flush=True)
        return
    print(json.dumps({"ms": 0, "rows": [[version]]}), flush=True)
    for line in sys.stdin:
        try:
            response = run(connection, json.loads(line))
        except Exception as error:
            response = {"error": str(error)}
        print(json.dumps(response), flush=True)


if __name__ == "__main__":
    main()
