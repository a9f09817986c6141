"""Sends each type through the port and back, in text and in binary format."""

import sys
from datetime import UTC, date, datetime, time, timedelta
from decimal import Decimal

import psycopg

VALUES = (
    None,
    True,
    -7,
    2**40,
    0.1,
    Decimal("-12345.00067"),
    Decimal("0.00001"),
    Decimal("1E+8"),
    "it's ä",
    b"\x00\xff",
    date(1999, 12, 31),
    time(7, 30, 0, 500),
    datetime(2026, 1, 31, 12, 0, 0, 1, tzinfo=UTC),
    timedelta(days=-3, hours=2, microseconds=5),
)

with psycopg.connect(sys.argv[1], options=r"-c dbos.workflow=a\ b") as connection:
    for placeholder, binary in [("%t", False), ("%b", True)]:
        select = "SELECT " + ", ".join([placeholder] * len(VALUES))
        row = connection.execute(select, VALUES, binary=binary).fetchone()
        assert row == VALUES, row
    for _ in range(2):
        select = "SELECT id FROM sample WHERE born = %s AND doc->>%s IS NOT NULL"
        rows = connection.execute(select, ["2026-01-31", "a"], prepare=True).fetchall()
        assert rows == [(1,)], rows
        connection.rollback()
    connection.execute("SELECT 1; SET dbos.workflow = 'c'; SELECT 2")
    assert connection.execute("SHOW dbos.workflow").fetchone() == ("c",)
    connection.execute("RESET dbos.workflow")
    assert connection.execute("SHOW dbos.workflow").fetchone() == ("a b",)
