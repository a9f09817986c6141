"""The two queues of an executor.

The access rules keep other roles out of the queues. But any role can take the name of a dropped
queue, so each message is also signed, and nothing is unpickled without a valid signature.
"""

import hmac
import itertools
import time
from collections.abc import Callable, Iterable, Iterator
from contextlib import suppress
from dataclasses import dataclass
from functools import partial

import psycopg

from ..messages import Message, Queue
from ..session import Session
from .placement import CALLS, RESULTS

SETTINGS_VARIABLE = "DBOS_EXECUTOR"
LEASE_S = 10.0
BATCH_MESSAGES_MAX = 1000
BATCH_BYTES_MAX = 3 << 20
OUTAGE_S_MAX = 60.0
# Lost connections, conflicts, overload, shutdowns, a changed schema and a missing leader.
TRANSIENT_SQLSTATES = ("08", "40", "53100", "53200", "53300", "57", "DB001", "DB002")
LEASE_EXPIRED = "MQ001"
QUEUE_IS_GONE = (psycopg.errors.NoDataFound, psycopg.errors.InsufficientPrivilege)
# Sends, acknowledges and receives. Only the received messages have a receipt.
EXCHANGE = """SELECT * FROM mq.receive($5::text, $6::int4)
    UNION ALL SELECT count(*), NULL, NULL, NULL, NULL, NULL, NULL, NULL
        FROM mq.send_batch($1::text, $2::bytea[], in_dedup_keys => $3::text[])
    UNION ALL SELECT cardinality(mq.ack_batch($4::text[], false)),
        NULL, NULL, NULL, NULL, NULL, NULL, NULL"""


def retry[T](action: Callable[[], T]) -> T:
    """Repeats an idempotent action through a failover."""
    deadline = time.monotonic() + OUTAGE_S_MAX
    while True:
        try:
            return action()
        except psycopg.Error as error:
            is_lost = error.sqlstate is None and isinstance(error, psycopg.OperationalError)
            is_transient = is_lost or (error.sqlstate or "").startswith(TRANSIENT_SQLSTATES)
            if not is_transient or time.monotonic() > deadline:
                raise
        time.sleep(0.2)


def change_lease(change: Callable[[], None]) -> None:
    """Ignores an expired lease: the call runs twice then, and its first outcome counts."""
    try:
        retry(change)
    except psycopg.Error as error:
        if error.sqlstate != LEASE_EXPIRED:
            raise


@dataclass(frozen=True)
class Envelope:
    """A call or an outcome, with the number of the call."""

    number: int
    body: bytes
    message: Message


class SignedQueue:
    """A payload is an HMAC-SHA256, a number of 8 bytes, and a body."""

    def __init__(self, session: Session, name: str, key: str) -> None:
        self.queue = Queue(session, name)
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
            retry(partial(self.queue.send_batch, payloads, dedup_keys=keys))

    def receive(self, limit: int, wait_s: float) -> list[Envelope]:
        return self.verify(retry(partial(self.queue.receive, limit, wait_s=wait_s)))

    def verify(self, messages: Iterable[Message]) -> list[Envelope]:
        """Opens the received messages, and removes those with a wrong signature."""
        envelopes = []
        for message in messages:
            signature, content = message.payload[:32], message.payload[32:]
            if hmac.compare_digest(signature, self._sign(content)):
                number = int.from_bytes(content[:8], signed=True)
                envelopes.append(Envelope(number, content[8:], message))
            else:
                change_lease(message.ack)
        return envelopes

    def ack(self, envelopes: Iterable[Envelope]) -> None:
        messages = (envelope.message for envelope in envelopes)
        for batch in itertools.batched(messages, BATCH_MESSAGES_MAX, strict=False):
            retry(partial(self.queue.ack, batch, strict=False))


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


class Channel:
    """Both queues on one connection."""

    def __init__(self, session: Session, name: str, key: str) -> None:
        self.session = session
        self.calls = SignedQueue(session, name + CALLS, key)
        self.results = SignedQueue(session, name + RESULTS, key)

    def create(self) -> None:
        # The submitter's window bounds the queues. A dead letter would leave its future waiting.
        for signed in (self.calls, self.results):
            signed.queue.create(
                lease_s=LEASE_S,
                backoff_s=0,
                max_deliveries=10**9,
                max_bytes=10**12,
                dedup_window_s=2 * OUTAGE_S_MAX,
            )

    def drop(self) -> None:
        for signed in (self.calls, self.results):
            with suppress(*QUEUE_IS_GONE):
                retry(partial(signed.queue.drop, force=True))

    def exchange(self, ended: list[tuple[Envelope, bytes]], limit: int) -> list[Envelope]:
        """Sends the outcomes, acknowledges their calls, and leases up to `limit` calls that wait.

        `ended` is not empty. Unless the outcomes need several batches, this is one transaction.
        """
        results, calls = self.results.queue, self.calls.queue
        *earlier, last = self.results.batches({call.number: outcome for call, outcome in ended})
        for payloads, keys in earlier:
            retry(partial(results.send_batch, payloads, dedup_keys=keys))
        receipts = [call.message.receipt for call, _ in ended]
        values = (results.name, *last, receipts, calls.name, limit)
        rows = retry(partial(self.session.rows, EXCHANGE, *values))
        return self.calls.verify(Message(self.session, **row) for row in rows if row["receipt"])

    def send_heartbeat(self) -> None:
        """Sends the submitter a result that belongs to no call, which it then acknowledges."""
        self.results.send({-time.monotonic_ns(): b""})

    def progress(self) -> object:
        """A value that keeps changing while the submitter lives."""
        query = "SELECT acked FROM mq.queues WHERE queue = $1"
        return retry(lambda: self.session.value(query, self.results.queue.name))
