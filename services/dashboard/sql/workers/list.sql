-- The workers of pool $1, live ones first, without the first $3. $2 selects one worker.
SELECT worker_id, name, host, state, tasks, cpus, cpus - free_cpus AS busy_cpus, memory,
       memory - free_memory AS reserved_memory, array_to_string(labels, ', ') AS labels, last_seen
FROM sched.worker_list WHERE pool = $1::int4 AND ($2::int4 IS NULL OR worker_id = $2)
ORDER BY state IN ('ready', 'draining') DESC, worker_id DESC LIMIT 51 OFFSET $3::int8
