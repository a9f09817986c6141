-- The comments on queues and topics. The manual's tables of columns show this text.

COMMENT ON SCHEMA mq IS 'The views, tables and procedures of queues and topics.';

-- Views.

COMMENT ON VIEW mq.queues IS 'One row per queue.';
COMMENT ON COLUMN mq.queues.queue IS 'Its name.';
COMMENT ON COLUMN mq.queues.depth IS 'Its messages, without dead letters.';
COMMENT ON COLUMN mq.queues.ready IS 'Those that can be delivered now.';
COMMENT ON COLUMN mq.queues.leased IS 'Those that a consumer holds.';
COMMENT ON COLUMN mq.queues.delayed IS 'Those that are due later.';
COMMENT ON COLUMN mq.queues.blocked IS 'Those that wait behind an earlier message with their key.';
COMMENT ON COLUMN mq.queues.dead IS 'Its dead letters.';
COMMENT ON COLUMN mq.queues.bytes IS 'The size of its messages and dead letters.';
COMMENT ON COLUMN mq.queues.oldest_age_s IS 'The age of its oldest message.';
COMMENT ON COLUMN mq.queues.sent IS 'The messages that were ever sent to it.';
COMMENT ON COLUMN mq.queues.acked IS 'Those that were acknowledged.';
COMMENT ON COLUMN mq.queues.expired IS 'Those whose time to live ran out.';
COMMENT ON COLUMN mq.queues.redeliveries IS 'The deliveries after each message''s first.';
COMMENT ON COLUMN mq.queues.shards IS 'The number of the queue''s shards.';
COMMENT ON COLUMN mq.queues.lease_s IS 'The default length of a lease.';
COMMENT ON COLUMN mq.queues.max_deliveries IS
    'The deliveries after which a message becomes a dead letter.';
COMMENT ON COLUMN mq.queues.backoff_s IS 'The first delay after a rejection.';
COMMENT ON COLUMN mq.queues.dedup_window_s IS 'How long a deduplication key counts.';
COMMENT ON COLUMN mq.queues.max_messages IS 'The queue''s limit on messages.';
COMMENT ON COLUMN mq.queues.max_bytes IS 'The queue''s limit on bytes.';
COMMENT ON COLUMN mq.queues.created_at IS 'When it was created.';

COMMENT ON VIEW mq.shards IS 'One row per shard of a queue or a subscription.';
COMMENT ON COLUMN mq.shards.queue IS 'The queue, or `sub:NAME` for a subscription.';
COMMENT ON COLUMN mq.shards.shard IS 'The shard''s name.';
COMMENT ON COLUMN mq.shards.depth IS 'Its messages, without dead letters.';
COMMENT ON COLUMN mq.shards.ready IS 'Those that can be delivered now.';
COMMENT ON COLUMN mq.shards.leased IS 'Those that a consumer holds.';
COMMENT ON COLUMN mq.shards.delayed IS 'Those that are due later.';
COMMENT ON COLUMN mq.shards.blocked IS 'Those that wait behind an earlier message with their key.';
COMMENT ON COLUMN mq.shards.dead IS 'Its dead letters.';
COMMENT ON COLUMN mq.shards.bytes IS 'The size of its messages and dead letters.';
COMMENT ON COLUMN mq.shards.oldest_at IS 'When its oldest message was sent.';
COMMENT ON COLUMN mq.shards.sent IS 'The messages that were ever sent to it.';
COMMENT ON COLUMN mq.shards.acked IS 'Those that were acknowledged.';
COMMENT ON COLUMN mq.shards.expired IS 'Those whose time to live ran out.';
COMMENT ON COLUMN mq.shards.redeliveries IS 'The deliveries after each message''s first.';
COMMENT ON COLUMN mq.shards.shards IS 'The number of the queue''s shards.';
COMMENT ON COLUMN mq.shards.lease_s IS 'The default length of a lease.';
COMMENT ON COLUMN mq.shards.max_deliveries IS
    'The deliveries after which a message becomes a dead letter.';
COMMENT ON COLUMN mq.shards.backoff_s IS 'The first delay after a rejection.';
COMMENT ON COLUMN mq.shards.dedup_window_s IS 'How long a deduplication key counts.';
COMMENT ON COLUMN mq.shards.max_messages IS 'The queue''s limit on messages.';
COMMENT ON COLUMN mq.shards.max_bytes IS 'The queue''s limit on bytes.';
COMMENT ON COLUMN mq.shards.pattern IS 'A subscription''s pattern.';
COMMENT ON COLUMN mq.shards.expires_at IS 'When a temporary subscription is removed.';
COMMENT ON COLUMN mq.shards.created_at IS 'When it was created.';
COMMENT ON COLUMN mq.shards.home IS 'The partition key.';

COMMENT ON VIEW mq.messages IS 'One row per message that has a row of its own.';
COMMENT ON COLUMN mq.messages.queue IS 'The queue, or `sub:NAME` for a subscription.';
COMMENT ON COLUMN mq.messages.id IS 'The message''s id.';
COMMENT ON COLUMN mq.messages.state IS '`ready`, `leased`, `delayed`, `blocked` or `expired`.';
COMMENT ON COLUMN mq.messages.key IS 'Its key. Messages with the same key are delivered in order.';
COMMENT ON COLUMN mq.messages.topic IS 'The topic from which a subscription has copied it.';
COMMENT ON COLUMN mq.messages.deliveries IS 'How often it was delivered.';
COMMENT ON COLUMN mq.messages.sent_at IS 'When it was sent.';
COMMENT ON COLUMN mq.messages.due_at IS
    'The time of its next delivery. It is NULL while an earlier message has its key.';
COMMENT ON COLUMN mq.messages.leased_until IS 'The end of its lease.';
COMMENT ON COLUMN mq.messages.expires_at IS 'The end of its time to live.';
COMMENT ON COLUMN mq.messages.headers IS 'Its headers.';
COMMENT ON COLUMN mq.messages.payload IS 'Its content.';
COMMENT ON COLUMN mq.messages.home IS 'The partition key.';
COMMENT ON COLUMN mq.messages.shard IS 'The shard''s name.';

COMMENT ON VIEW mq.packed_messages IS 'One row per message of a packed batch.';
COMMENT ON COLUMN mq.packed_messages.queue IS 'The queue, or `sub:NAME` for a subscription.';
COMMENT ON COLUMN mq.packed_messages.id IS 'The message''s id.';
COMMENT ON COLUMN mq.packed_messages.state IS '`ready`, `leased` or `delayed`.';
COMMENT ON COLUMN mq.packed_messages.key IS 'NULL, because such a message has no key.';
COMMENT ON COLUMN mq.packed_messages.topic IS 'NULL, because only queues pack.';
COMMENT ON COLUMN mq.packed_messages.deliveries IS 'How often it was delivered.';
COMMENT ON COLUMN mq.packed_messages.sent_at IS 'When it was sent.';
COMMENT ON COLUMN mq.packed_messages.due_at IS 'The time of its next delivery.';
COMMENT ON COLUMN mq.packed_messages.leased_until IS 'The end of its lease.';
COMMENT ON COLUMN mq.packed_messages.expires_at IS
    'NULL, because such a message has no time to live.';
COMMENT ON COLUMN mq.packed_messages.headers IS 'Its headers.';
COMMENT ON COLUMN mq.packed_messages.payload IS 'Its content.';
COMMENT ON COLUMN mq.packed_messages.home IS 'The partition key.';
COMMENT ON COLUMN mq.packed_messages.shard IS 'The shard''s name.';
COMMENT ON COLUMN mq.packed_messages.last_id IS 'The last id of its batch.';

COMMENT ON VIEW mq.dead_letters IS 'One row per dead letter.';
COMMENT ON COLUMN mq.dead_letters.queue IS 'The queue, or `sub:NAME` for a subscription.';
COMMENT ON COLUMN mq.dead_letters.id IS 'The message''s id.';
COMMENT ON COLUMN mq.dead_letters.key IS
    'Its key. Messages with the same key are delivered in order.';
COMMENT ON COLUMN mq.dead_letters.topic IS 'The topic from which a subscription has copied it.';
COMMENT ON COLUMN mq.dead_letters.deliveries IS 'How often it was delivered.';
COMMENT ON COLUMN mq.dead_letters.sent_at IS 'When it was sent.';
COMMENT ON COLUMN mq.dead_letters.dead_at IS 'When it became a dead letter.';
COMMENT ON COLUMN mq.dead_letters.reason IS 'Why it did.';
COMMENT ON COLUMN mq.dead_letters.headers IS 'Its headers.';
COMMENT ON COLUMN mq.dead_letters.payload IS 'Its content.';
COMMENT ON COLUMN mq.dead_letters.home IS 'The partition key.';
COMMENT ON COLUMN mq.dead_letters.shard IS 'The shard''s name.';

COMMENT ON VIEW mq.topics IS 'One row per topic.';
COMMENT ON COLUMN mq.topics.topic IS 'Its name.';
COMMENT ON COLUMN mq.topics.messages IS 'The messages that it retains.';
COMMENT ON COLUMN mq.topics.bytes IS 'Their size.';
COMMENT ON COLUMN mq.topics.published IS 'The messages that were ever published to it.';
COMMENT ON COLUMN mq.topics.first_offset IS 'The offset of its oldest message.';
COMMENT ON COLUMN mq.topics.last_offset IS 'The offset of its newest message.';
COMMENT ON COLUMN mq.topics.subscriptions IS 'The subscriptions that match it.';
COMMENT ON COLUMN mq.topics.retention_s IS 'How long it retains a message.';
COMMENT ON COLUMN mq.topics.max_messages IS 'Its limit on messages.';
COMMENT ON COLUMN mq.topics.max_bytes IS 'Its limit on bytes.';

COMMENT ON VIEW mq.publications IS 'One row per message that a topic retains.';
COMMENT ON COLUMN mq.publications.topic IS 'The topic.';
COMMENT ON COLUMN mq.publications.id IS 'The message''s offset.';
COMMENT ON COLUMN mq.publications.sent_at IS 'When it was published.';
COMMENT ON COLUMN mq.publications.key IS
    'Its key. Messages with the same key are delivered in order.';
COMMENT ON COLUMN mq.publications.headers IS 'Its headers.';
COMMENT ON COLUMN mq.publications.payload IS 'Its content.';

COMMENT ON VIEW mq.subscriptions IS 'One row per subscription.';
COMMENT ON COLUMN mq.subscriptions.subscription IS 'Its name.';
COMMENT ON COLUMN mq.subscriptions.queue IS 'Its name as a queue, `sub:NAME`.';
COMMENT ON COLUMN mq.subscriptions.pattern IS 'The topics that it matches.';
COMMENT ON COLUMN mq.subscriptions.durable IS
    'True for a group, and false for a temporary subscription.';
COMMENT ON COLUMN mq.subscriptions.lag IS
    'Its messages that are neither acknowledged nor dead, with those that it has not copied yet.';
COMMENT ON COLUMN mq.subscriptions.leased IS 'Its messages that a consumer holds.';
COMMENT ON COLUMN mq.subscriptions.dead IS 'Its dead letters.';
COMMENT ON COLUMN mq.subscriptions.acked IS 'Its messages that were acknowledged.';
COMMENT ON COLUMN mq.subscriptions.redeliveries IS 'The deliveries after each message''s first.';
COMMENT ON COLUMN mq.subscriptions.oldest_age_s IS 'The age of its oldest message.';
COMMENT ON COLUMN mq.subscriptions.lease_s IS 'The default length of a lease.';
COMMENT ON COLUMN mq.subscriptions.max_deliveries IS
    'The deliveries after which a message becomes a dead letter.';
COMMENT ON COLUMN mq.subscriptions.backoff_s IS 'The first delay after a rejection.';
COMMENT ON COLUMN mq.subscriptions.created_at IS 'When it was created.';

-- Tables.

COMMENT ON TABLE mq.shard IS
    'One row per shard, with its counters and a copy of its queue''s settings.';
COMMENT ON COLUMN mq.shard.home IS 'The partition key.';
COMMENT ON COLUMN mq.shard.shard IS 'The shard''s name.';
COMMENT ON COLUMN mq.shard.queue IS 'The queue, or `sub:NAME` for a subscription.';
COMMENT ON COLUMN mq.shard.number IS 'Its number in the queue, from 0.';
COMMENT ON COLUMN mq.shard.shards IS 'The number of the queue''s shards.';
COMMENT ON COLUMN mq.shard.lease_s IS 'The default length of a lease.';
COMMENT ON COLUMN mq.shard.max_deliveries IS
    'The deliveries after which a message becomes a dead letter.';
COMMENT ON COLUMN mq.shard.backoff_s IS 'The first delay after a rejection.';
COMMENT ON COLUMN mq.shard.dedup_window_s IS 'How long a deduplication key counts.';
COMMENT ON COLUMN mq.shard.max_messages IS 'The queue''s limit on messages.';
COMMENT ON COLUMN mq.shard.max_bytes IS 'The queue''s limit on bytes.';
COMMENT ON COLUMN mq.shard.sent IS 'The messages that were ever sent to it.';
COMMENT ON COLUMN mq.shard.messages IS 'Its messages, without dead letters.';
COMMENT ON COLUMN mq.shard.dead IS 'Its dead letters.';
COMMENT ON COLUMN mq.shard.bytes IS 'The size of its messages and dead letters.';
COMMENT ON COLUMN mq.shard.acked IS 'The messages that were acknowledged.';
COMMENT ON COLUMN mq.shard.expired IS 'The messages whose time to live ran out.';
COMMENT ON COLUMN mq.shard.redelivered IS 'The repeated deliveries of the messages that have left.';
COMMENT ON COLUMN mq.shard.signalled_until IS
    'A waiting receiver was woken. The next one waits until then, or until that one has received.';
COMMENT ON COLUMN mq.shard.pattern IS 'A subscription''s pattern.';
COMMENT ON COLUMN mq.shard.idle_s IS 'How long a temporary subscription may be idle.';
COMMENT ON COLUMN mq.shard.expires_at IS 'When a temporary subscription is removed.';
COMMENT ON COLUMN mq.shard.created_at IS 'When it was created.';
COMMENT ON COLUMN mq.shard.packed IS 'True if new batches are packed. It is NULL if none ever was.';

COMMENT ON TABLE mq.message IS
    'One row per message of a queue or a subscription, unless it is packed.';
COMMENT ON COLUMN mq.message.home IS 'The partition key.';
COMMENT ON COLUMN mq.message.shard IS 'The shard''s name.';
COMMENT ON COLUMN mq.message.id IS 'The message''s id.';
COMMENT ON COLUMN mq.message.due_at IS
    'The time of its next delivery. It is NULL while an earlier message has its key.';
COMMENT ON COLUMN mq.message.remove_at IS 'When it expires, or its last lease ends.';
COMMENT ON COLUMN mq.message.key IS 'Its key. Messages with the same key are delivered in order.';
COMMENT ON COLUMN mq.message.size IS 'The bytes of its payload, headers and key.';
COMMENT ON COLUMN mq.message.deliveries IS 'How often it was delivered.';
COMMENT ON COLUMN mq.message.leased_until IS 'The end of its lease.';
COMMENT ON COLUMN mq.message.token IS 'It names the current delivery in the receipt.';
COMMENT ON COLUMN mq.message.sent_at IS 'When it was sent.';
COMMENT ON COLUMN mq.message.not_before IS 'The end of its delay.';
COMMENT ON COLUMN mq.message.expires_at IS 'The end of its time to live.';
COMMENT ON COLUMN mq.message.topic IS 'The topic from which a subscription has copied it.';
COMMENT ON COLUMN mq.message.headers IS 'Its headers.';
COMMENT ON COLUMN mq.message.payload IS 'Its content.';
COMMENT ON COLUMN mq.message.range_due_at IS
    'The message belongs to a row of `mq.message_range` while this equals `due_at`.';

COMMENT ON TABLE mq.message_range IS
    'One row per range of messages that are due together. The columns from `count` on are NULL unless it is packed.';
COMMENT ON COLUMN mq.message_range.home IS 'The partition key.';
COMMENT ON COLUMN mq.message_range.shard IS 'The shard''s name.';
COMMENT ON COLUMN mq.message_range.due_at IS 'The time of their next delivery.';
COMMENT ON COLUMN mq.message_range.last_id IS 'The last id of the range.';
COMMENT ON COLUMN mq.message_range.first_id IS 'The first one.';
COMMENT ON COLUMN mq.message_range.count IS 'The number of payloads.';
COMMENT ON COLUMN mq.message_range.bytes IS 'The sum of the messages'' sizes.';
COMMENT ON COLUMN mq.message_range.token IS
    'It names the current delivery. It is NULL before the first one.';
COMMENT ON COLUMN mq.message_range.leased_until IS 'The end of their lease.';
COMMENT ON COLUMN mq.message_range.sent_at IS 'When they were sent.';
COMMENT ON COLUMN mq.message_range.not_before IS 'The end of their delay.';
COMMENT ON COLUMN mq.message_range.headers IS 'Their headers.';
COMMENT ON COLUMN mq.message_range.payloads IS 'Their contents.';

COMMENT ON TABLE mq.dead_letter IS 'One row per dead letter, as it is stored.';
COMMENT ON COLUMN mq.dead_letter.home IS 'The partition key.';
COMMENT ON COLUMN mq.dead_letter.shard IS 'The shard''s name.';
COMMENT ON COLUMN mq.dead_letter.id IS 'The message''s id.';
COMMENT ON COLUMN mq.dead_letter.key IS
    'Its key. Messages with the same key are delivered in order.';
COMMENT ON COLUMN mq.dead_letter.size IS 'The bytes of its payload, headers and key.';
COMMENT ON COLUMN mq.dead_letter.deliveries IS 'How often it was delivered.';
COMMENT ON COLUMN mq.dead_letter.sent_at IS 'When it was sent.';
COMMENT ON COLUMN mq.dead_letter.dead_at IS 'When it became a dead letter.';
COMMENT ON COLUMN mq.dead_letter.reason IS 'Why it did.';
COMMENT ON COLUMN mq.dead_letter.topic IS 'The topic from which a subscription has copied it.';
COMMENT ON COLUMN mq.dead_letter.headers IS 'Its headers.';
COMMENT ON COLUMN mq.dead_letter.payload IS 'Its content.';

COMMENT ON TABLE mq.dedup IS 'One row per deduplication key that still counts.';
COMMENT ON COLUMN mq.dedup.home IS 'The partition key.';
COMMENT ON COLUMN mq.dedup.scope IS 'A shard, or `topic:NAME`.';
COMMENT ON COLUMN mq.dedup.key IS 'The deduplication key.';
COMMENT ON COLUMN mq.dedup.id IS 'The message that was sent with it.';
COMMENT ON COLUMN mq.dedup.expires_at IS 'The end of its window.';

COMMENT ON TABLE mq.pending_reply IS 'One row per request whose sender waits.';
COMMENT ON COLUMN mq.pending_reply.home IS 'The partition key.';
COMMENT ON COLUMN mq.pending_reply.token IS 'The token in the request''s header `reply-to`.';
COMMENT ON COLUMN mq.pending_reply.expires_at IS 'The end of its timeout.';
COMMENT ON COLUMN mq.pending_reply.error IS 'The reply''s error.';
COMMENT ON COLUMN mq.pending_reply.payload IS 'The reply. It is NULL until there is one.';

COMMENT ON TABLE mq.stream IS
    'One row per home of topics. Its lock makes their offsets commit in order.';
COMMENT ON COLUMN mq.stream.home IS 'The partition key.';
COMMENT ON COLUMN mq.stream.last_offset IS 'The last offset that it has given out.';
COMMENT ON COLUMN mq.stream.topics IS 'The number of its topics.';
COMMENT ON COLUMN mq.stream.subscriptions IS 'The number of its subscriptions.';

COMMENT ON TABLE mq.topic IS 'One row per shard of a topic, with its counters and settings.';
COMMENT ON COLUMN mq.topic.home IS 'The partition key.';
COMMENT ON COLUMN mq.topic.topic IS 'The topic.';
COMMENT ON COLUMN mq.topic.retention_s IS 'How long it retains a message.';
COMMENT ON COLUMN mq.topic.max_messages IS 'Its limit on messages.';
COMMENT ON COLUMN mq.topic.max_bytes IS 'Its limit on bytes.';
COMMENT ON COLUMN mq.topic.published IS 'The messages that were ever published to it.';
COMMENT ON COLUMN mq.topic.messages IS 'The messages that it retains.';
COMMENT ON COLUMN mq.topic.bytes IS 'Their size.';
COMMENT ON COLUMN mq.topic.trim_at IS 'When its oldest message must go.';

COMMENT ON TABLE mq.topic_shard IS 'One row per shard of a topic that has several.';
COMMENT ON COLUMN mq.topic_shard.home IS '`sub` for shard 0, and `sub#N` for shard N.';
COMMENT ON COLUMN mq.topic_shard.topic IS 'The topic.';
COMMENT ON COLUMN mq.topic_shard.shards IS 'The number of its shards.';

COMMENT ON TABLE mq.publication IS 'One row per stored message of a topic.';
COMMENT ON COLUMN mq.publication.home IS 'The partition key.';
COMMENT ON COLUMN mq.publication.topic IS 'The topic.';
COMMENT ON COLUMN mq.publication.id IS 'The message''s offset.';
COMMENT ON COLUMN mq.publication.size IS 'The bytes of its payload, headers and key.';
COMMENT ON COLUMN mq.publication.sent_at IS 'When it was published.';
COMMENT ON COLUMN mq.publication.key IS
    'Its key. Messages with the same key are delivered in order.';
COMMENT ON COLUMN mq.publication.headers IS 'Its headers.';
COMMENT ON COLUMN mq.publication.payload IS 'Its content.';

COMMENT ON TABLE mq.topic_cursor IS 'One row per subscription and topic that matches it.';
COMMENT ON COLUMN mq.topic_cursor.home IS 'The partition key.';
COMMENT ON COLUMN mq.topic_cursor.topic IS 'The topic.';
COMMENT ON COLUMN mq.topic_cursor.shard IS 'The subscription''s shard.';
COMMENT ON COLUMN mq.topic_cursor.next_offset IS
    'The first message that the subscription has not copied, or NULL.';
COMMENT ON COLUMN mq.topic_cursor.missed IS
    'The messages that a subscription without a group has missed.';

-- Procedures for queues.
COMMENT ON FUNCTION mq.create_queue(text, int4, float8, int4, float8, int8, int8, float8) IS
    'Creates a queue. Returns false if it existed.';
COMMENT ON FUNCTION mq.configure(text, float8, int4, float8, int8, int8, float8) IS
    'Changes the settings of a queue or a subscription.';
COMMENT ON FUNCTION mq.set_packed(text, bool) IS
    'Sets whether a queue stores each further batch as one row.';
COMMENT ON FUNCTION mq.send(text, bytea, jsonb, text, text, float8, float8) IS
    'Sends a message to a queue, and returns its id.';
COMMENT ON FUNCTION mq.send_batch(text, bytea[], jsonb, text, text[], float8, float8) IS
    'Sends several messages to a queue. Returns each id, and whether it is a duplicate.';
COMMENT ON FUNCTION mq.receive(text, int4, float8, float8) IS
    'Leases messages and returns them with receipts. Call it in a loop, because it may return early with none.';
COMMENT ON FUNCTION mq.ack(text) IS 'Acknowledges a delivery, and so deletes its message.';
COMMENT ON FUNCTION mq.ack_batch(text[], bool) IS
    'Acknowledges deliveries of one receive. Unless it is strict, it returns the late receipts.';
COMMENT ON FUNCTION mq.extend(text, float8) IS 'Extends the lease of a delivery.';
COMMENT ON FUNCTION mq.reject(text, text, float8, bool) IS
    'Ends a delivery as failed. Returns true if the message has become a dead letter.';
COMMENT ON FUNCTION mq.release(text) IS
    'Returns a message to its queue. The delivery is not counted.';
COMMENT ON FUNCTION mq.redrive(text, int8) IS
    'Moves dead letters back into their queue, and returns their number.';
COMMENT ON FUNCTION mq.purge(text, bool) IS
    'Deletes a queue''s messages or dead letters, and returns their number.';
COMMENT ON FUNCTION mq.drop_queue(text, bool) IS 'Removes a queue or a subscription.';

-- Procedures for topics.
COMMENT ON FUNCTION mq.create_topic(text, float8, int8, int8) IS
    'Creates a topic. Returns false if it existed.';
COMMENT ON FUNCTION mq.create_sharded_topic(text, int4, float8, int8, int8) IS
    'Creates a topic with several shards. Returns false if it existed.';
COMMENT ON FUNCTION mq.drop_topic(text, bool) IS 'Removes a topic.';
COMMENT ON FUNCTION mq.publish(text, bytea, jsonb, text, text) IS
    'Publishes a message to a topic, and returns its offset.';
COMMENT ON FUNCTION mq.publish_batch(text, bytea[], jsonb, text, text[]) IS
    'Publishes several messages. Returns each offset, and whether it is a duplicate.';
COMMENT ON FUNCTION mq.subscribe(text, text, int8, timestamptz, float8) IS
    'Creates a subscription to the topics that match a pattern. Returns false if it existed.';
COMMENT ON FUNCTION mq.replay(text, int8, timestamptz) IS
    'Moves a subscription to an offset or a time.';
COMMENT ON FUNCTION mq.unsubscribe(text) IS
    'Removes a subscription. It refuses a group that has messages or dead letters.';
COMMENT ON FUNCTION mq.maintain() IS
    'Does one step of the topics'' retention. Returns false if none was due.';

-- Procedures for requests.
COMMENT ON FUNCTION mq.request(text, bytea, float8, jsonb, text) IS
    'Sends a request to a queue, and returns the token for its reply.';
COMMENT ON FUNCTION mq.request_topic(text, bytea, float8, jsonb, text) IS
    'Publishes a request to a topic, and returns the token for its reply.';
COMMENT ON FUNCTION mq.reply(text, bytea, text) IS
    'Replies to a request. Returns false if nobody waits for it.';
COMMENT ON FUNCTION mq.await_reply(text, float8) IS
    'Waits for the reply to a request that has committed.';
