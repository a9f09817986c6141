"""The two queues of an executor.

The access rules keep other roles out of the queues. But any role can take the name of a dropped
queue, so each message is also signed, and nothing is unpickled without a valid signature.

A task imports this module, so it must not import psycopg.
"""

import hmac
import itertools
import time
from collections.abc import Callable, Iterable, Iterator
from contextlib import contextmanager
from typing import Any, NamedTuple, Protocol

from .placement import CALLS, RESULTS

SETTINGS_VARIABLE = "DBOS_EXECUTOR"
LEASE_S = 10.0
BATCH_MESSAGES_MAX = 1000
BATCH_BYTES_MAX = 3 << 20
# With its header, such a body fits into a message of 1 MiB.
BODY_BYTES_MAX = (1 << 20) - 1024
# The body names a file (`spool`). No pickle begins with this.
REFERENCE = b"@"
OUTAGE_S_MAX = 60.0
# Lost connections, conflicts, overload, shutdowns, a changed schema and a missing leader.
TRANSIENT_SQLSTATES = ("08", "40", "53100", "53200", "53300", "57", "DB001", "DB002")
LEASE_EXPIRED = ("MQ001",)
# No such queue, or another role has taken its name.
QUEUE_IS_GONE = ("P0002", "42501")

# The submitter's window bounds the queues. A dead letter would leave its future waiting.
CREATE = """SELECT mq.create_queue($1::text, in_lease_s => $2::float8, in_backoff_s => 0,
    in_max_deliveries => 1000000000, in_max_bytes => 1000000000000,
    in_dedup_window_s => $3::float8)"""
SEND = "SELECT count(*) FROM mq.send_batch($1::text, $2::bytea[], in_dedup_keys => $3::text[])"
ACK = "SELECT cardinality(mq.ack_batch($1::text[], false))"
RECEIVE = "SELECT receipt, payload, deliveries FROM mq.receive($1::text, $2::int4, $3::float8)"
# The three statements above in one transaction. Only the received messages have a receipt.
EXCHANGE = """SELECT NULL::text AS receipt, NULL::bytea AS payload, count(*)::int4 AS deliveries
    FROM mq.send_batch($1::text, $2::bytea[], in_dedup_keys => $3::text[])
    UNION ALL SELECT NULL::text, NULL::bytea, cardinality(mq.ack_batch($4::text[], false))
    UNION ALL SELECT receipt, payload, deliveries FROM mq.receive($5::text, $6::int4)"""

type Row = dict[str, Any]


class Statements(Protocol):
    """A `Session`, or the `libpq.Connection` of a task."""

    def rows(self, query: str, *values: object) -> list[Row]: ...


def needs_file(body: bytes) -> bool:
    return len(body) > BODY_BYTES_MAX


def is_reference(packed: bytes) -> bool:
    return packed.startswith(REFERENCE)


def has_sqlstate(error: Exception, prefixes: tuple[str, ...]) -> bool:
    return (getattr(error, "sqlstate", None) or "").startswith(prefixes)


def _is_transient(error: Exception) -> bool:
    if getattr(error, "sqlstate", "") is None:
        import psycopg  # Only its errors have None there.

        return isinstance(error, psycopg.OperationalError)
    return has_sqlstate(error, TRANSIENT_SQLSTATES)


def retry[T](action: Callable[[], T]) -> T:
    """Repeats an idempotent action through a failover."""
    deadline = time.monotonic() + OUTAGE_S_MAX
    while True:
        try:
            return action()
        except Exception as error:
            if not _is_transient(error) or time.monotonic() > deadline:
                raise
        time.sleep(0.2)


@contextmanager
def _ignoring(sqlstates: tuple[str, ...]) -> Iterator[None]:
    try:
        yield
    except Exception as error:
        if not has_sqlstate(error, sqlstates):
            raise


class Envelope(NamedTuple):
    """A leased call or outcome, with the number of the call."""

    number: int
    body: bytes
    receipt: str
    deliveries: int


class SignedQueue:
    """A payload is an HMAC-SHA256, a number of 8 bytes, and a body."""

    def __init__(self, run: Callable[..., list[Row]], name: str, key: str) -> None:
        self.name = name
        self._run = run
        self._key = (key + name).encode()

    def _sign(self, content: bytes) -> bytes:
        return hmac.digest(self._key, content, "sha256")

    def batches(self, bodies: dict[int, bytes]) -> Iterator[tuple[list[bytes], list[str]]]:
        """The payloads and the deduplication keys of each batch."""
        for numbers in _batches(bodies):
            contents = [number.to_bytes(8, signed=True) + bodies[number] for number in numbers]
            payloads = [self._sign(content) + content for content in contents]
            yield payloads, [str(number) for number in numbers]

    def send(self, bodies: dict[int, bytes]) -> None:
        for payloads, keys in self.batches(bodies):
            self._run(SEND, self.name, payloads, keys)

    def receive(self, limit: int, wait_s: float) -> list[Envelope]:
        return self.verify(self._run(RECEIVE, self.name, limit, wait_s))

    def verify(self, messages: Iterable[Row]) -> list[Envelope]:
        """Opens the received messages, and removes those with a wrong signature."""
        envelopes = []
        for message in messages:
            signature, content = message["payload"][:32], message["payload"][32:]
            if hmac.compare_digest(signature, self._sign(content)):
                number = int.from_bytes(content[:8], signed=True)
                receipt, deliveries = message["receipt"], message["deliveries"]
                envelopes.append(Envelope(number, content[8:], receipt, deliveries))
            else:
                self.ack([message["receipt"]])
        return envelopes

    # These ignore an expired lease: the call runs twice then, and its first outcome counts.

    def ack(self, receipts: Iterable[str]) -> None:
        for batch in itertools.batched(receipts, BATCH_MESSAGES_MAX, strict=False):
            self._run(ACK, list(batch))

    def extend(self, envelope: Envelope) -> None:
        with _ignoring(LEASE_EXPIRED):
            self._run("SELECT mq.extend($1::text)", envelope.receipt)

    def release(self, envelope: Envelope) -> None:
        with _ignoring(LEASE_EXPIRED):
            self._run("SELECT mq.release($1::text)", envelope.receipt)


def _batches(bodies: dict[int, bytes]) -> Iterator[list[int]]:
    batch: list[int] = []
    size = 0
    for number, body in bodies.items():
        if len(batch) == BATCH_MESSAGES_MAX or size + len(body) > BATCH_BYTES_MAX:
            yield batch
            batch, size = [], 0
        batch.append(number)
        size += len(body)
    if batch:
        yield batch


class Channel[S: Statements]:
    """Both queues on one connection."""

    def __init__(self, session: S, name: str, key: str) -> None:
        self.session = session
        self.calls = SignedQueue(self._run, name + CALLS, key)
        self.results = SignedQueue(self._run, name + RESULTS, key)

    def _run(self, query: str, *values: object) -> list[Row]:
        return retry(lambda: self.session.rows(query, *values))

    def create(self) -> None:
        for queue in (self.calls, self.results):
            self.session.rows(CREATE, queue.name, LEASE_S, 2 * OUTAGE_S_MAX)

    def drop(self) -> None:
        for queue in (self.calls, self.results):
            with _ignoring(QUEUE_IS_GONE):
                self._run("SELECT mq.drop_queue($1::text, true)", queue.name)

    def exchange(self, ended: list[tuple[Envelope, bytes]], limit: int) -> list[Envelope]:
        """Sends the outcomes, acknowledges their calls, and leases up to `limit` calls that wait.

        `ended` is not empty. Unless the outcomes need several batches, this is one transaction.
        """
        *earlier, last = self.results.batches({call.number: outcome for call, outcome in ended})
        for batch in earlier:
            self._run(SEND, self.results.name, *batch)
        receipts = [call.receipt for call, _ in ended]
        rows = self._run(EXCHANGE, self.results.name, *last, receipts, self.calls.name, limit)
        return self.calls.verify(row for row in rows if row["receipt"] is not None)

    def send_heartbeat(self) -> None:
        """Sends the submitter a result that belongs to no call, which it then acknowledges."""
        self.results.send({-time.monotonic_ns(): b""})

    def progress(self) -> object:
        """A value that keeps changing while the submitter lives."""
        return self._run("SELECT acked FROM mq.queues WHERE queue = $1::text", self.results.name)
