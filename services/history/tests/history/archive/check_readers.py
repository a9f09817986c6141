"""Reads an archive of 50 insertions as docs/guides/history.md shows."""

import json
import sys

import duckdb
import pandas

archive = sys.argv[1]
ids = list(range(1, 51))

query = (
    "SELECT (new_row->>'id')::int FROM read_parquet(?) WHERE kind = 'insert' ORDER BY 1"
)
rows = duckdb.execute(query, [f"{archive}/events/*.parquet"]).fetchall()
assert [row[0] for row in rows] == ids, rows

events = pandas.read_parquet(f"{archive}/events")
assert sorted(json.loads(key)["id"] for key in events["key"]) == ids, events
age = pandas.Timestamp.now(tz="UTC") - events["at"].min()
assert pandas.Timedelta(0) < age < pandas.Timedelta(hours=1), age
