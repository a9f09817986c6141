"""Queues and topics."""

import pytest


@pytest.mark.parametrize("shards", [1, 3])
def test_a_message_is_released_buried_redriven_and_acknowledged(cluster, name, shards):
    queue = cluster.queue(name).create(shards=shards)
    queue.configure(lease_s=60)
    sent = queue.send(b"\0\xff", headers={"a": "b"}, dedup_key="once")
    assert queue.send(b"again", dedup_key="once") == sent
    queue.receive()[0].release()
    [message] = queue.receive(wait_s=10)
    assert (message.payload, message.headers, message.deliveries) == (b"\0\xff", {"a": "b"}, 1)
    message.extend(30)
    assert message.reject("bad", dead=True)
    assert queue.redrive() == 1
    queue.receive(wait_s=10)[0].ack()
    assert queue.receive(wait_s=0.1) == []
    assert len(queue.send_batch(["a", b"b"])) == queue.purge() == 2
    queue.drop()


@pytest.mark.parametrize("settings", [{}, {"shards": 2}])
def test_a_subscription_receives_and_replays(cluster, name, settings):
    topic = cluster.topic(name).create(**settings)
    group = cluster.subscription(name).create(name)
    topic.publish_batch(["a", "é"])
    messages = group.receive(10, wait_s=10)
    assert [(m.topic, m.payload.decode()) for m in messages] == [(name, "a"), (name, "é")]
    group.ack(messages)
    group.replay(offset=0)
    assert len(group.receive(10, wait_s=10)) == 2
    topic.publish("c")
    assert group.receive(wait_s=10)[0].payload == b"c"
    group.drop(force=True)
    topic.drop(force=True)
