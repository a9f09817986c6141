"""One value of each column type, as Python drivers represent it."""

from datetime import UTC, date, datetime, time, timedelta
from decimal import Decimal
from uuid import UUID

SAMPLES = {
    "boolean": True,
    "smallint": -32768,
    "integer": 2147483647,
    "bigint": -(2**63),
    "real": 1.5,
    "double precision": 0.1,
    "numeric(20, 4)": Decimal("-1234567890123456.7890"),
    "text": "it's \\ Å\n",
    "varchar(5)": "abc",
    "char(3)": "ab ",
    "bytea": b"\x00\xff'",
    "date": date(2024, 2, 29),
    "time": time(23, 59, 59, 999999),
    "timestamp": datetime(1969, 7, 20, 20, 17, 40),
    "timestamptz": datetime(2024, 3, 31, 1, 30, 0, 123456, UTC),
    "interval": timedelta(days=3, seconds=5, microseconds=7),
    "uuid": UUID("a0eebc99-9c0b-4ef8-bb6d-6bb9bd380a11"),
    "integer[]": [1, None, 3],
    "text[]": ["a b", 'c"d', "NULL", None],
    "date[]": [date(2000, 1, 1)],
}
VALUES = list(SAMPLES.values())
DOCUMENT = {"a": [1, 2.5, None], "b": {"c": "Å"}}


def create_table(name):
    """A table with one column for each sample."""
    columns = ", ".join(f"c{number} {kind}" for number, kind in enumerate(SAMPLES))
    return f"CREATE TABLE {name} ({columns})"


def insert(name, placeholder="%s"):
    """An INSERT of one row. `{}` in the placeholder stands for the parameter's number."""
    parameters = ", ".join(placeholder.format(number + 1) for number in range(len(SAMPLES)))
    return f"INSERT INTO {name} VALUES ({parameters})"
