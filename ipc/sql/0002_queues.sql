-- Queues, topics and replies.
--
-- A queue has one or more shards, named `orders`, `orders/1` and so on. A subscription is a queue
-- with the one shard `sub:NAME`. The partition key `home` is the name of a shard up to its colon, so
-- all subscriptions are in the partition of `sub`. All topics are there too.
--
-- A queue is often empty when PostgreSQL plans its statements, and every plan then looks cheap. The
-- procedures therefore turn sequential scans off. The indexes are partial, so that a lookup by the
-- primary key cannot choose them.

CREATE SCHEMA IF NOT EXISTS mq;

-- Each shard has a copy of its queue's settings. A procedure that changes a counter locks this row
-- before any message.
CREATE TABLE IF NOT EXISTS mq.shard (
    home            text        NOT NULL,
    shard           text        NOT NULL,
    queue           text        NOT NULL,
    number          int4        NOT NULL DEFAULT 0,
    shards          int4        NOT NULL DEFAULT 1,
    lease_s         float8      NOT NULL DEFAULT 30,
    max_deliveries  int4        NOT NULL DEFAULT 5,
    backoff_s       float8      NOT NULL DEFAULT 1,
    dedup_window_s  float8      NOT NULL DEFAULT 600,
    max_messages    int8        NOT NULL DEFAULT 1000000,     -- of the queue; a shard takes its share
    max_bytes       int8        NOT NULL DEFAULT 1073741824,
    sent            int8        NOT NULL DEFAULT 0,
    messages        int8        NOT NULL DEFAULT 0,
    dead            int8        NOT NULL DEFAULT 0,
    bytes           int8        NOT NULL DEFAULT 0,           -- of messages and dead letters
    acked           int8        NOT NULL DEFAULT 0,
    expired         int8        NOT NULL DEFAULT 0,
    redelivered     int8        NOT NULL DEFAULT 0,           -- of the messages that have left
    signalled_until timestamptz,                              -- see mq.await_at
    pattern         text,                                     -- of a subscription
    idle_s          float8,                                   -- of a temporary subscription
    expires_at      timestamptz,
    created_at      timestamptz NOT NULL DEFAULT now(),
    PRIMARY KEY (home, shard)
);
CREATE INDEX IF NOT EXISTS shard_by_expiry ON mq.shard (home, expires_at) WHERE expires_at IS NOT NULL;

CREATE TABLE IF NOT EXISTS mq.message (
    home         text        NOT NULL,
    shard        text        NOT NULL,
    id           int8        NOT NULL,
    -- The time of the next delivery. NULL while an earlier message with the same key exists.
    due_at       timestamptz,
    -- When the message expires, or its last lease ends.
    remove_at    timestamptz,
    key          text,
    size         int4        NOT NULL,  -- bytes of payload, headers and key
    deliveries   int4        NOT NULL DEFAULT 0,
    leased_until timestamptz,
    token        text,                  -- names the current delivery in its receipt
    sent_at      timestamptz NOT NULL,
    not_before   timestamptz NOT NULL,
    expires_at   timestamptz,
    topic        text,
    headers      jsonb,
    payload      bytea       NOT NULL,
    PRIMARY KEY (home, shard, id)
);
CREATE INDEX IF NOT EXISTS message_by_due ON mq.message (home, shard, due_at, id) WHERE due_at IS NOT NULL;
CREATE INDEX IF NOT EXISTS message_by_key ON mq.message (home, shard, key, id) WHERE key IS NOT NULL;
CREATE INDEX IF NOT EXISTS message_by_removal ON mq.message (home, shard, remove_at) WHERE remove_at IS NOT NULL;

-- The dead-letter queue of each shard.
CREATE TABLE IF NOT EXISTS mq.dead_letter (
    home       text        NOT NULL,
    shard      text        NOT NULL,
    id         int8        NOT NULL,
    key        text,
    size       int4        NOT NULL,
    deliveries int4        NOT NULL,
    sent_at    timestamptz NOT NULL,
    dead_at    timestamptz NOT NULL,
    reason     text        NOT NULL,
    topic      text,
    headers    jsonb,
    payload    bytea       NOT NULL,
    PRIMARY KEY (home, shard, id)
);

-- The scope is a shard, or `topic:NAME`.
CREATE TABLE IF NOT EXISTS mq.dedup (
    home       text        NOT NULL,
    scope      text        NOT NULL,
    key        text        NOT NULL,
    id         int8        NOT NULL,
    expires_at timestamptz NOT NULL,
    PRIMARY KEY (home, scope, key)
);
CREATE INDEX IF NOT EXISTS dedup_by_expiry ON mq.dedup (home, scope, expires_at) WHERE expires_at IS NOT NULL;

-- A request whose sender waits. Its reply sets the payload.
CREATE TABLE IF NOT EXISTS mq.pending_reply (
    home       text        NOT NULL,
    token      text        NOT NULL,
    expires_at timestamptz NOT NULL,
    error      text,
    payload    bytea,
    PRIMARY KEY (home, token)
);
CREATE INDEX IF NOT EXISTS request_by_expiry ON mq.pending_reply (home, expires_at) WHERE expires_at IS NOT NULL;

-- One row. Its lock makes the offsets of all topics commit in order.
CREATE TABLE IF NOT EXISTS mq.stream (
    home          text NOT NULL PRIMARY KEY,
    last_offset   int8 NOT NULL DEFAULT 0,
    topics        int4 NOT NULL DEFAULT 0,
    subscriptions int4 NOT NULL DEFAULT 0
);
INSERT INTO mq.stream (home) VALUES ('sub') ON CONFLICT DO NOTHING;

CREATE TABLE IF NOT EXISTS mq.topic (
    home         text   NOT NULL,
    topic        text   NOT NULL,
    retention_s  float8 NOT NULL DEFAULT 604800,
    max_messages int8   NOT NULL DEFAULT 1000000,
    max_bytes    int8   NOT NULL DEFAULT 1073741824,
    published    int8   NOT NULL DEFAULT 0,
    messages     int8   NOT NULL DEFAULT 0,
    bytes        int8   NOT NULL DEFAULT 0,
    trim_at      timestamptz,  -- when the oldest message must go
    PRIMARY KEY (home, topic)
);
CREATE INDEX IF NOT EXISTS topic_by_trim ON mq.topic (home, trim_at) WHERE trim_at IS NOT NULL;

CREATE TABLE IF NOT EXISTS mq.publication (
    home    text        NOT NULL,
    topic   text        NOT NULL,
    id      int8        NOT NULL,  -- the offset
    size    int4        NOT NULL,
    sent_at timestamptz NOT NULL,
    key     text,
    headers jsonb,
    payload bytea       NOT NULL,
    PRIMARY KEY (home, topic, id)
);

-- One row for each subscription and topic that matches it.
CREATE TABLE IF NOT EXISTS mq.topic_cursor (
    home        text NOT NULL,
    topic       text NOT NULL,
    shard       text NOT NULL,
    next_offset int8,  -- of the first message that was not copied to the shard; NULL if there is none
    PRIMARY KEY (home, topic, shard)
);
CREATE INDEX IF NOT EXISTS cursor_by_offset ON mq.topic_cursor (home, shard, next_offset);

CREATE OR REPLACE VIEW mq.messages AS
SELECT split_part(shard, '/', 1) AS queue, id,
       CASE WHEN leased_until > now() THEN 'leased' WHEN remove_at <= now() THEN 'expired'
            WHEN due_at IS NULL THEN 'blocked' WHEN due_at > now() THEN 'delayed' ELSE 'ready' END AS state,
       key, topic, deliveries, sent_at, due_at, leased_until, expires_at, headers, payload, home, shard
FROM mq.message;

CREATE OR REPLACE VIEW mq.dead_letters AS
SELECT split_part(shard, '/', 1) AS queue, id, key, topic, deliveries, sent_at, dead_at, reason, headers, payload,
       home, shard
FROM mq.dead_letter;

CREATE OR REPLACE VIEW mq.shards AS
SELECT s.queue, s.shard, s.messages AS depth, m.ready, m.leased, m.delayed, m.blocked, s.dead, s.bytes,
       m.oldest_at, s.sent, s.acked, s.expired, s.redelivered + m.redelivered AS redeliveries,
       s.shards, s.lease_s, s.max_deliveries, s.backoff_s, s.dedup_window_s, s.max_messages, s.max_bytes,
       s.pattern, s.expires_at, s.created_at, s.home
FROM mq.shard s, LATERAL (
    SELECT count(*) FILTER (WHERE v.state = 'ready') AS ready, count(*) FILTER (WHERE v.state = 'leased') AS leased,
           count(*) FILTER (WHERE v.state = 'delayed') AS delayed, count(*) FILTER (WHERE v.state = 'blocked') AS blocked,
           min(v.sent_at) AS oldest_at, coalesce(sum(greatest(v.deliveries - 1, 0)), 0) AS redelivered
    FROM mq.messages v WHERE v.home = s.home AND v.shard = s.shard) m;

CREATE OR REPLACE VIEW mq.queues AS
SELECT q.queue, t.depth, t.ready, t.leased, t.delayed, t.blocked, t.dead, t.bytes, t.oldest_age_s, t.sent, t.acked,
       t.expired, t.redeliveries, q.shards, q.lease_s, q.max_deliveries, q.backoff_s, q.dedup_window_s,
       q.max_messages, q.max_bytes, q.created_at
FROM mq.shard q, LATERAL (
    SELECT sum(s.depth)::int8 AS depth, sum(s.ready)::int8 AS ready, sum(s.leased)::int8 AS leased,
           sum(s.delayed)::int8 AS delayed, sum(s.blocked)::int8 AS blocked, sum(s.dead)::int8 AS dead,
           sum(s.bytes)::int8 AS bytes, extract(epoch FROM now() - min(s.oldest_at))::float8 AS oldest_age_s,
           sum(s.sent)::int8 AS sent, sum(s.acked)::int8 AS acked, sum(s.expired)::int8 AS expired,
           sum(s.redeliveries)::int8 AS redeliveries
    FROM (SELECT q.queue || coalesce('/' || nullif(n, 0)::text, '') AS name FROM generate_series(0, q.shards - 1) n) own,
         LATERAL (SELECT * FROM mq.shards WHERE home = own.name AND shard = own.name) s) t
WHERE q.number = 0 AND q.pattern IS NULL;

CREATE OR REPLACE VIEW mq.publications AS
SELECT p.topic, p.id, p.sent_at, p.key, p.headers, p.payload
FROM mq.topic t JOIN mq.publication p ON p.home = 'sub' AND p.topic = t.topic
WHERE t.home = 'sub' AND p.sent_at + t.retention_s * interval '1 second' > now();

CREATE OR REPLACE VIEW mq.topics AS
SELECT t.topic, t.messages, t.bytes, t.published,
       (SELECT p.id FROM mq.publication p WHERE p.home = 'sub' AND p.topic = t.topic
        ORDER BY p.id LIMIT 1) AS first_offset,
       (SELECT p.id FROM mq.publication p WHERE p.home = 'sub' AND p.topic = t.topic
        ORDER BY p.id DESC LIMIT 1) AS last_offset,
       (SELECT count(*) FROM mq.topic_cursor c WHERE c.home = 'sub' AND c.topic = t.topic) AS subscriptions,
       t.retention_s, t.max_messages, t.max_bytes
FROM mq.topic t WHERE t.home = 'sub';

-- The lag counts the messages that are neither acknowledged nor dead.
CREATE OR REPLACE VIEW mq.subscriptions AS
SELECT substring(s.shard, 5) AS subscription, s.queue, s.pattern, s.expires_at IS NULL AS durable,
       s.depth + u.unread AS lag, s.leased, s.dead, s.acked, s.redeliveries,
       extract(epoch FROM now() - least(s.oldest_at, u.oldest_at))::float8 AS oldest_age_s,
       s.lease_s, s.max_deliveries, s.backoff_s, s.created_at
FROM mq.shards s, LATERAL (
    SELECT count(*) AS unread, min(p.sent_at) AS oldest_at
    FROM mq.topic_cursor c
         JOIN mq.topic t ON t.home = 'sub' AND t.topic = c.topic
         JOIN mq.publication p ON p.home = 'sub' AND p.topic = c.topic AND p.id >= c.next_offset
    WHERE c.home = 'sub' AND c.shard = s.shard AND p.sent_at + t.retention_s * interval '1 second' > now()) u
WHERE s.home = 'sub' AND s.pattern IS NOT NULL;
