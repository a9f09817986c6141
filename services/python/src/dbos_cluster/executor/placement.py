"""Chooses an executor's name so that one partition holds both of its queues.

A wrong choice costs only time, because the cluster also commits across partitions.
"""

import secrets

from xxhash import xxh3_64_intdigest

from ..session import Session

CALLS, RESULTS = ".calls", ".results"
# A node's greeting has its version, the number of partitions, and some addresses.
ANNOUNCEMENT = "dbos.cluster"
SLOTS = 1024


def choose_name(session: Session) -> str:
    """A random name, to which the queues add their suffixes."""
    announcement = session.connection.info.parameter_status(ANNOUNCEMENT)
    partitions = int(announcement.split()[1]) if announcement else 1
    while True:
        name = f"python.{secrets.token_hex(16)}"
        if _slot(name + CALLS) % partitions == _slot(name + RESULTS) % partitions:
            return name


def _slot(key: str) -> int:
    return xxh3_64_intdigest(key.encode()) % SLOTS
