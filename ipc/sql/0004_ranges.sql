-- Ranges of messages, and topics with several shards.
--
-- A shard is a log: its messages are stored in the order of their ids. Messages that are sent or
-- leased together become due together, so one row of mq.message_range schedules them all. Only the
-- other messages have entries in the index message_by_due. queues/ranges.sql states the rules.

-- The message belongs to a range while this equals due_at.
ALTER TABLE mq.message ADD COLUMN IF NOT EXISTS range_due_at timestamptz;

-- The columns from `count` on are NULL unless the range is packed; see queues/packed.sql.
CREATE TABLE IF NOT EXISTS mq.message_range (
    home         text        NOT NULL,
    shard        text        NOT NULL,
    due_at       timestamptz NOT NULL,
    last_id      int8        NOT NULL,
    first_id     int8        NOT NULL,
    count        int4,        -- of the payloads
    bytes        int8,        -- the sum of the messages' sizes
    token        text,        -- NULL before the first delivery
    leased_until timestamptz,
    sent_at      timestamptz,
    not_before   timestamptz,
    headers      jsonb,
    payloads     bytea[],
    PRIMARY KEY (home, shard, due_at, last_id)
);
CREATE INDEX IF NOT EXISTS packed_by_id ON mq.message_range (home, shard, last_id) WHERE count IS NOT NULL;

-- True if new batches are packed. NULL if none ever was.
ALTER TABLE mq.shard ADD COLUMN IF NOT EXISTS packed bool;

-- If mq.message_range was dropped, the messages of its ranges return to the index.
UPDATE mq.message SET range_due_at = NULL WHERE range_due_at IS NOT NULL;
DELETE FROM mq.message_range WHERE count IS NULL;

-- A message without due_at has no range_due_at either.
DROP INDEX IF EXISTS mq.message_by_due;
CREATE INDEX message_by_due ON mq.message (home, shard, due_at, id) WHERE due_at IS DISTINCT FROM range_due_at;

-- One row for each shard of a topic that has several. Shard 0 has the home `sub`, and shard N has
-- `sub#N`. Each home has its own rows in the tables of topics and subscriptions, and its own offsets.
-- A publisher reads this table before it takes a lock, so it has no column that changes.
CREATE TABLE IF NOT EXISTS mq.topic_shard (
    home   text NOT NULL,
    topic  text NOT NULL,
    shards int4 NOT NULL,
    PRIMARY KEY (home, topic)
);

-- The procedures run as their caller, so a role that uses a table also needs its new companion.
DO $$
DECLARE
    g record;
BEGIN
    IF to_regclass('mq_core.secret') IS NOT NULL THEN
        -- The access rules add their policies next.
        ALTER TABLE mq.message_range ENABLE ROW LEVEL SECURITY;
        ALTER TABLE mq.topic_shard ENABLE ROW LEVEL SECURITY;
    END IF;
    FOR g IN SELECT t.new, regexp_match(item::text, '^(.*)=([A-Za-z*]*)/') AS parts
             FROM (VALUES ('mq.message', 'mq.message_range'), ('mq.topic', 'mq.topic_shard')) t (old, new)
                  JOIN pg_class c ON c.oid = to_regclass(t.old)::oid, unnest(c.relacl) item
    LOOP
        CONTINUE WHEN g.parts[2] !~ '[arwd]';
        EXECUTE format('GRANT %s ON %s TO %s',
                       CASE WHEN g.parts[2] ~ '[awd]' THEN 'SELECT, INSERT, UPDATE, DELETE' ELSE 'SELECT' END, g.new,
                       CASE WHEN g.parts[1] = '' THEN 'PUBLIC' WHEN starts_with(g.parts[1], '"') THEN g.parts[1]
                            ELSE quote_ident(g.parts[1]) END);
    END LOOP;
END
$$;

-- The columns of mq.messages, and the last id of the message's range.
CREATE OR REPLACE VIEW mq.packed_messages AS
SELECT split_part(r.shard, '/', 1) AS queue,
       r.first_id + (u.n - 1) * ((r.last_id - r.first_id) / greatest(r.count - 1, 1)) AS id,
       CASE WHEN r.leased_until > now() THEN 'leased' WHEN r.due_at > now() THEN 'delayed' ELSE 'ready' END AS state,
       NULL::text AS key, NULL::text AS topic, (r.token IS NOT NULL)::int4 AS deliveries, r.sent_at, r.due_at,
       r.leased_until, NULL::timestamptz AS expires_at, r.headers, u.payload, r.home, r.shard, r.last_id
FROM mq.message_range r, unnest(r.payloads) WITH ORDINALITY u (payload, n) WHERE r.count IS NOT NULL;

CREATE OR REPLACE VIEW mq.shards AS
SELECT s.queue, s.shard, s.messages AS depth, m.ready + p.ready AS ready, m.leased + p.leased AS leased,
       m.delayed + p.delayed AS delayed, m.blocked, s.dead, s.bytes, least(m.oldest_at, p.oldest_at) AS oldest_at,
       s.sent, s.acked, s.expired, s.redelivered + m.redelivered AS redeliveries,
       s.shards, s.lease_s, s.max_deliveries, s.backoff_s, s.dedup_window_s, s.max_messages, s.max_bytes,
       s.pattern, s.expires_at, s.created_at, s.home
FROM mq.shard s, LATERAL (
    SELECT count(*) FILTER (WHERE v.state = 'ready') AS ready, count(*) FILTER (WHERE v.state = 'leased') AS leased,
           count(*) FILTER (WHERE v.state = 'delayed') AS delayed, count(*) FILTER (WHERE v.state = 'blocked') AS blocked,
           min(v.sent_at) AS oldest_at, coalesce(sum(greatest(v.deliveries - 1, 0)), 0) AS redelivered
    FROM mq.messages v WHERE v.home = s.home AND v.shard = s.shard) m, LATERAL (
    SELECT coalesce(sum(r.count) FILTER (WHERE r.due_at <= now()), 0) AS ready,
           coalesce(sum(r.count) FILTER (WHERE r.leased_until > now()), 0) AS leased,
           coalesce(sum(r.count) FILTER (WHERE r.due_at > now() AND (r.leased_until > now()) IS NOT TRUE), 0) AS delayed,
           min(r.sent_at) AS oldest_at
    FROM mq.message_range r WHERE r.home = s.home AND r.shard = s.shard) p;

CREATE OR REPLACE VIEW mq.publications AS
SELECT t.topic, p.id, p.sent_at, p.key, p.headers, p.payload
FROM mq.topic t JOIN mq.publication p ON p.home = t.home AND p.topic = t.topic
WHERE p.sent_at + t.retention_s * interval '1 second' > now();

CREATE OR REPLACE VIEW mq.topics AS
SELECT t.topic, a.messages, a.bytes, a.published, a.first_offset, a.last_offset,
       (SELECT count(*) FROM mq.topic_cursor c WHERE c.home = 'sub' AND c.topic = t.topic) AS subscriptions,
       t.retention_s, a.max_messages, a.max_bytes
FROM mq.topic t, LATERAL (
    SELECT sum(s.messages)::int8 AS messages, sum(s.bytes)::int8 AS bytes, sum(s.published)::int8 AS published,
           min(s.first_offset) AS first_offset, max(s.last_offset) AS last_offset,
           sum(s.max_messages)::int8 AS max_messages, sum(s.max_bytes)::int8 AS max_bytes
    FROM (SELECT 'sub' || coalesce('#' || nullif(n, 0)::text, '') AS home
          FROM generate_series(0, coalesce((SELECT h.shards FROM mq.topic_shard h
                                            WHERE h.home = 'sub' AND h.topic = t.topic), 1) - 1) n) own,
         LATERAL (SELECT o.messages, o.bytes, o.published, o.max_messages, o.max_bytes,
                         (SELECT p.id FROM mq.publication p WHERE p.home = own.home AND p.topic = t.topic
                          ORDER BY p.id LIMIT 1) AS first_offset,
                         (SELECT p.id FROM mq.publication p WHERE p.home = own.home AND p.topic = t.topic
                          ORDER BY p.id DESC LIMIT 1) AS last_offset
                  FROM mq.topic o WHERE o.home = own.home AND o.topic = t.topic) s) a
WHERE t.home = 'sub';

-- The lag counts the messages that are neither acknowledged nor dead.
CREATE OR REPLACE VIEW mq.subscriptions AS
SELECT substring(q.shard, 5) AS subscription, q.queue, q.pattern, q.expires_at IS NULL AS durable,
       a.lag, a.leased, a.dead, a.acked, a.redeliveries, a.oldest_age_s,
       q.lease_s, q.max_deliveries, q.backoff_s, q.created_at
FROM mq.shard q, LATERAL (
    SELECT sum(s.depth + u.unread)::int8 AS lag, sum(s.leased)::int8 AS leased, sum(s.dead)::int8 AS dead,
           sum(s.acked)::int8 AS acked, sum(s.redeliveries)::int8 AS redeliveries,
           extract(epoch FROM now() - min(least(s.oldest_at, u.oldest_at)))::float8 AS oldest_age_s
    FROM (SELECT 'sub' || coalesce('#' || nullif(n, 0)::text, '') AS home,
                 q.queue || coalesce('/' || nullif(n, 0)::text, '') AS name
          FROM generate_series(0, q.shards - 1) n) own,
         LATERAL (SELECT * FROM mq.shards WHERE home = own.home AND shard = own.name) s,
         LATERAL (SELECT count(*) AS unread, min(p.sent_at) AS oldest_at
                  FROM mq.topic_cursor c
                       JOIN mq.topic t ON t.home = own.home AND t.topic = c.topic
                       JOIN mq.publication p ON p.home = own.home AND p.topic = c.topic AND p.id >= c.next_offset
                  WHERE c.home = own.home AND c.shard = own.name
                    AND p.sent_at + t.retention_s * interval '1 second' > now()) u) a
WHERE q.home = 'sub' AND q.pattern IS NOT NULL;
