-- The workers of pool $1, live ones first, without the first $3. $2 selects one worker.
-- Only those that contain $4, unless that is NULL.
SELECT worker_id, name, host, state, tasks, cpus, cpus - free_cpus AS busy_cpus, memory,
       memory - free_memory AS reserved_memory, resources::text AS resources, free_resources::text AS free_resources,
       array_to_string(labels, ', ') AS labels, last_seen, drain_reason, is_stopping
FROM sched.worker_list JOIN (SELECT pool, worker_id, drain_reason, is_stopping FROM sched.worker) w USING (pool, worker_id)
WHERE pool = $1::int4 AND ($2::int4 IS NULL OR worker_id = $2)
  AND ($4::text IS NULL OR strpos(lower(concat_ws(' ', name || ' #' || worker_id, host, state, labels, resources)), lower($4)) > 0)
ORDER BY state IN ('ready', 'draining') DESC, worker_id DESC LIMIT 51 OFFSET $3::int8
