-- The queues after the name $1, from the counters of their shards.
-- Only those that contain $2, unless that is NULL.
SELECT queue, sum(messages)::int8 AS depth, sum(dead)::int8 AS dead, sum(bytes)::int8 AS bytes,
       sum(sent)::int8 AS sent, sum(acked)::int8 AS acked, min(oldest_at) AS oldest_at
FROM (SELECT s.*, least((SELECT m.sent_at FROM mq.message m WHERE m.home = s.home AND m.shard = s.shard
                         ORDER BY m.id LIMIT 1),
                        (SELECT r.sent_at FROM mq.message_range r
                         WHERE r.home = s.home AND r.shard = s.shard AND r.count IS NOT NULL
                         ORDER BY r.last_id LIMIT 1)) AS oldest_at
      FROM mq.shard s WHERE s.pattern IS NULL AND s.queue > $1::text
        AND ($2::text IS NULL OR strpos(lower(s.queue), lower($2)) > 0)) s
GROUP BY queue ORDER BY queue LIMIT 51
