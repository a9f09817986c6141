-- The depth of the queue $2, or of the six deepest if NULL, in steps of $1 seconds.
SELECT s.at, q.queue AS label, s.waiting_s / s.seconds AS waiting, s.dead_s / s.seconds AS dead
FROM (SELECT queue, dbos_usage.queue_id(min(created_at)) AS id FROM mq.shard
      WHERE idle_s IS NULL AND ($2::text IS NULL OR queue = $2)
      GROUP BY queue ORDER BY sum(messages + dead) DESC, queue LIMIT 6) q
JOIN dbos_usage.sample s
  ON s.pool = 0 AND s.kind = 'queue' AND s.step_s = $1::int4 AND s.id = q.id AND s.name = q.queue
ORDER BY q.queue, s.at
