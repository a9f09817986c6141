"""Chooses an executor's name so that one partition holds both of its queues.

A wrong choice costs only time, because the cluster also commits across partitions.
"""

import secrets
import struct

CALLS, RESULTS = ".calls", ".results"
# A node's greeting has its version, the number of partitions, and some addresses.
ANNOUNCEMENT = "dbos.cluster"
SLOTS = 1024

_MASK = (1 << 64) - 1
# The start of XXH3's default secret.
_SECRET = bytes.fromhex(
    "b8fe6c3923a44bbe7c01812cf721ad1cded46de9839097db7240a4a4b7b3671f"
    "cb79e64eccc0e578825ad07dccff7221b8084674f743248ee03590e6813a264c"
)


def choose_name(announcement: str | None) -> str:
    """A random name, to which the queues add their suffixes."""
    partitions = int(announcement.split()[1]) if announcement else 1
    while True:
        name = f"python.{secrets.token_hex(16)}"
        if slot(name + CALLS) % partitions == slot(name + RESULTS) % partitions:
            return name


def slot(key: str) -> int:
    """The kernel's slot of a text of 33 to 64 bytes: its XXH3 hash of 64 bits, modulo `SLOTS`."""
    data = key.encode()
    if not 33 <= len(data) <= 64:
        raise ValueError(f"cannot hash a key of {len(data)} bytes")
    total = len(data) * 0x9E3779B185EBCA87
    for number, start in enumerate((0, len(data) - 16, 16, len(data) - 32)):
        low, high = struct.unpack_from("<QQ", data, start)
        low_secret, high_secret = struct.unpack_from("<QQ", _SECRET, 16 * number)
        product = (low ^ low_secret) * (high ^ high_secret)
        total += (product & _MASK) ^ (product >> 64)
    total &= _MASK
    total = (total ^ (total >> 37)) * 0x165667919E3779F9 & _MASK
    return (total ^ (total >> 32)) % SLOTS
