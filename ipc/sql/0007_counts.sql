-- The counts of a shard no longer read its backlog. The messages that are not ready are found through
-- indexes and ranges, and all others of the counter `messages` are ready.

-- A send and a first delivery write no entry here.
CREATE INDEX IF NOT EXISTS message_by_redelivery ON mq.message (home, shard, id) WHERE deliveries > 1;

-- The states are those of mq.messages. A leased message is due after its lease, and is not removed
-- before. A blocked one has a key. The oldest one has the least id. A role that sees the shard but
-- none of its messages gets zeros.
CREATE OR REPLACE VIEW mq.shards AS
SELECT s.queue, s.shard, s.messages AS depth,
       CASE WHEN o.sent_at IS NULL THEN 0
            ELSE s.messages - w.leased - w.delayed - b.blocked - e.expired END AS ready,
       w.leased, w.delayed, b.blocked, s.dead, s.bytes, o.sent_at AS oldest_at,
       s.sent, s.acked, s.expired, s.redelivered + d.redelivered AS redeliveries,
       s.shards, s.lease_s, s.max_deliveries, s.backoff_s, s.dedup_window_s, s.max_messages, s.max_bytes,
       s.pattern, s.expires_at, s.created_at, s.home
FROM mq.shard s, LATERAL (
    SELECT coalesce(sum(n) FILTER (WHERE leased_until > now()), 0) AS leased,
           coalesce(sum(n) FILTER (WHERE (leased_until > now() OR remove_at <= now()) IS NOT TRUE), 0) AS delayed
    FROM (SELECT 1 AS n, m.leased_until, m.remove_at FROM mq.message m
          WHERE m.home = s.home AND m.shard = s.shard AND m.due_at > now() AND m.due_at IS DISTINCT FROM m.range_due_at
          UNION ALL
          SELECT 1, m.leased_until, m.remove_at FROM mq.message_range r, mq.message m
          WHERE r.home = s.home AND r.shard = s.shard AND r.due_at > now() AND r.count IS NULL
            AND m.home = s.home AND m.shard = s.shard AND m.id BETWEEN r.first_id AND r.last_id
            AND (m.due_at = r.due_at AND m.range_due_at = r.due_at) IS TRUE
          UNION ALL
          SELECT r.count, r.leased_until, NULL FROM mq.message_range r
          WHERE r.home = s.home AND r.shard = s.shard AND r.due_at > now()) not_due) w, LATERAL (
    -- For many messages with keys, a scan of the shard is cheaper than their index.
    SELECT CASE WHEN count(*) < 1000 THEN count(*) FILTER (WHERE due_at IS NULL AND (remove_at <= now()) IS NOT TRUE)
                ELSE (SELECT count(*) FROM mq.message m
                      WHERE m.home = s.home AND m.shard = s.shard AND m.due_at IS NULL
                        AND (m.remove_at <= now()) IS NOT TRUE) END AS blocked
    FROM (SELECT m.due_at, m.remove_at FROM mq.message m
          WHERE m.home = s.home AND m.shard = s.shard AND m.key IS NOT NULL LIMIT 1000) keyed) b, LATERAL (
    SELECT count(*) AS expired FROM mq.message m
    WHERE m.home = s.home AND m.shard = s.shard AND m.remove_at <= now()) e, LATERAL (
    SELECT coalesce(sum(m.deliveries - 1), 0) AS redelivered FROM mq.message m
    WHERE m.home = s.home AND m.shard = s.shard AND m.deliveries > 1) d, LATERAL (
    SELECT least((SELECT m.sent_at FROM mq.message m WHERE m.home = s.home AND m.shard = s.shard ORDER BY m.id LIMIT 1),
                 (SELECT r.sent_at FROM mq.message_range r WHERE r.home = s.home AND r.shard = s.shard AND r.count IS NOT NULL
                  ORDER BY r.last_id LIMIT 1)) AS sent_at) o;
