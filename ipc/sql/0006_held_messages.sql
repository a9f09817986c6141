-- A topic keeps the messages that a durable group has not read, so they count at any age.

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
                    AND (q.idle_s IS NULL OR p.sent_at + t.retention_s * interval '1 second' > now())) u) a
WHERE q.home = 'sub' AND q.pattern IS NOT NULL;
