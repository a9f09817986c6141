"""Queues and topics: the procedures of the schema `mq`.

Keyword options are the procedures' optional arguments, without the prefix `in_`. A payload that
is a string is sent as UTF-8.
"""

from collections.abc import Iterable
from dataclasses import dataclass, field
from datetime import datetime
from typing import Any, Self

from .session import Row, Session, wait_slices


@dataclass(frozen=True)
class Message:
    """A leased message. It is delivered again unless it is acknowledged in time."""

    _session: Session = field(repr=False, compare=False)
    id: int
    receipt: str
    payload: bytes
    headers: Row | None
    key: str | None
    topic: str | None
    deliveries: int
    sent_at: datetime

    def ack(self) -> None:
        self._session.call("mq.ack", self.receipt)

    def extend(self, lease_s: float | None = None) -> None:
        self._session.call("mq.extend", self.receipt, lease_s=lease_s)

    def release(self) -> None:
        """Returns the message without counting this delivery."""
        self._session.call("mq.release", self.receipt)

    def reject(
        self, reason: str | None = None, *, delay_s: float | None = None, dead: bool = False
    ) -> bool:
        """Returns true if the message has become a dead letter."""
        return bool(self._session.call("mq.reject", self.receipt, reason, delay_s, dead))


class _Source:
    """What queues and subscriptions have in common."""

    _PREFIX = ""

    def __init__(self, session: Session, name: str) -> None:
        self.name = name
        self._session = session
        self._queue = self._PREFIX + name

    def receive(
        self, limit: int = 1, *, wait_s: float | None = 0, lease_s: float | None = None
    ) -> list[Message]:
        """Leases up to `limit` messages. Waits `wait_s` for the first, or for ever if None."""
        if wait_s != 0:
            self._session.refuse_in_transaction("wait for a message")
        for slice_s in wait_slices(wait_s):
            if rows := self._session.call_rows("mq.receive", self._queue, limit, slice_s, lease_s):
                return [Message(self._session, **row) for row in rows]
        return []

    def ack(self, messages: Iterable[Message], *, strict: bool = True) -> None:
        """Acknowledges messages of one receive. Unless `strict`, an expired lease is no error."""
        if receipts := [message.receipt for message in messages]:
            self._session.call("mq.ack_batch", receipts, strict)

    def configure(self, **settings: float) -> None:
        self._session.call("mq.configure", self._queue, **settings)

    def redrive(self) -> int:
        """Returns the dead letters to the queue, and counts them."""
        return int(self._session.call("mq.redrive", self._queue))

    def purge(self, *, dead: bool = False) -> int:
        """Deletes all messages, or all dead letters, and counts them."""
        return int(self._session.call("mq.purge", self._queue, dead))


class Queue(_Source):
    """Messages that consumers share."""

    def create(self, **settings: float) -> Self:
        """Creates the queue unless it exists, with settings such as `shards` and `lease_s`."""
        self._session.call("mq.create_queue", self.name, **settings)
        return self

    def send(self, payload: bytes | str, **options: Any) -> int:
        """Returns the id. The options are `headers`, `key`, `dedup_key`, `delay_s` and `ttl_s`."""
        return int(self._session.call("mq.send", self.name, _encode(payload), **options))

    def send_batch(self, payloads: Iterable[bytes | str], **options: Any) -> list[int]:
        """Sends up to 1,000 messages and 4 MiB atomically."""
        return _batch(self._session, "mq.send_batch", self.name, payloads, options)

    def drop(self, *, force: bool = False) -> None:
        self._session.call("mq.drop_queue", self.name, force)


class Subscription(_Source):
    """A group of consumers of the topics that match a pattern."""

    _PREFIX = "sub:"

    def create(self, pattern: str, **options: Any) -> Self:
        """Subscribes, unless that is done. The options are `offset`, `time` and `idle_s`."""
        self._session.call("mq.subscribe", self.name, pattern, **options)
        return self

    def replay(self, *, offset: int | None = None, time: datetime | None = None) -> None:
        self._session.call("mq.replay", self.name, offset=offset, time=time)

    def drop(self, *, force: bool = False) -> None:
        """A durable group with messages or dead letters needs `force`."""
        if force:
            self._session.call("mq.drop_queue", self._PREFIX + self.name, True)
        else:
            self._session.call("mq.unsubscribe", self.name)


@dataclass(frozen=True)
class Topic:
    """Messages that each matching subscription gets. The first publication creates the topic."""

    _session: Session = field(repr=False)
    name: str

    def create(self, **settings: float) -> Self:
        """Creates the topic unless it exists, with settings such as `shards` and `retention_s`."""
        procedure = "mq.create_sharded_topic" if "shards" in settings else "mq.create_topic"
        self._session.call(procedure, self.name, **settings)
        return self

    def publish(self, payload: bytes | str, **options: Any) -> int:
        """Returns the offset. The options are `headers`, `key` and `dedup_key`."""
        return int(self._session.call("mq.publish", self.name, _encode(payload), **options))

    def publish_batch(self, payloads: Iterable[bytes | str], **options: Any) -> list[int]:
        return _batch(self._session, "mq.publish_batch", self.name, payloads, options)

    def drop(self, *, force: bool = False) -> None:
        self._session.call("mq.drop_topic", self.name, force)


def _encode(payload: bytes | str) -> bytes:
    return payload.encode() if isinstance(payload, str) else payload


def _batch(
    session: Session, procedure: str, name: str, payloads: Iterable[bytes | str], options: Row
) -> list[int]:
    if isinstance(payloads, str | bytes):
        raise TypeError("a batch needs a list of payloads")
    encoded = [_encode(payload) for payload in payloads]
    rows = session.call_rows(procedure, name, encoded, **options) if encoded else []
    return [row["id"] for row in rows]
