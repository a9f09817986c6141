-- The pools' and the queues' samples of the round that ended $1 seconds after 1970. It only reads, so
-- it takes no lock. A pool that is out of use gets a NULL while it has expired samples.
SELECT p.pool, CASE WHEN p.is_used THEN (
    SELECT jsonb_build_object(
        'kind', 'throughput', 'id', 0, 'name', '', 'seconds', 10, 'attempts', count(*),
        'failed_attempts', count(*) FILTER (WHERE a.cause <> 'exit' OR a.exit_code <> 0),
        'jobs', (SELECT count(*) FROM sched.job j
                 WHERE j.pool = p.pool AND j.finished_at IS NOT NULL
                   AND j.finished_at >= to_timestamp($1::int8 - 10) AND j.finished_at < to_timestamp($1::int8)),
        'running_s', (SELECT 10 * count(*) FROM sched.running r WHERE r.pool = p.pool AND NOT r.is_service),
        'waiting_s', (SELECT 10 * coalesce(sum(tasks), 0)
                      FROM (SELECT tasks FROM sched.queue q WHERE q.pool = p.pool LIMIT 10000) x))::text
    FROM sched.attempt a WHERE a.pool = p.pool
     AND a.finished_at >= to_timestamp($1::int8 - 10) AND a.finished_at < to_timestamp($1::int8)) END
FROM (SELECT o.pool, EXISTS (SELECT 1 FROM sched.worker w
                             WHERE w.pool = o.pool AND (w.last_seen > now() - interval '1 minute'
                                 OR w.state IN ('ready', 'draining') AND w.lease_until > now())) AS is_used
      FROM sched.pool o) p
WHERE p.is_used OR EXISTS (SELECT 1 FROM dbos_usage.sample s WHERE s.pool = p.pool AND s.expires_at < now())
UNION ALL
(SELECT 0, jsonb_build_object(
    'kind', 'queue', 'id', dbos_usage.queue_id(min(created_at)), 'name', queue, 'seconds', 10,
    'waiting_s', 10 * sum(messages), 'dead_s', 10 * sum(dead))::text
 FROM mq.shard WHERE idle_s IS NULL GROUP BY queue ORDER BY sum(messages + dead) DESC, queue LIMIT 200)
