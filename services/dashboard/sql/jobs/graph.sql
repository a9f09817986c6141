-- The tasks of graph $2 in pool $1, each with the tasks that run after it.
SELECT t.task_index, s.name, replace(t.state, 'waiting', 'pending') AS state, t.attempts,
       left(array_to_string(s.command, ' '), 300) AS command,
       (SELECT jsonb_agg(e.next_index)::text FROM sched.edge e
        WHERE e.pool = $1 AND e.job_id = $2 AND e.task_index = t.task_index) AS next
FROM sched.task t JOIN sched.step s ON s.pool = $1 AND s.job_id = $2 AND s.step = t.step
WHERE t.pool = $1::int4 AND t.job_id = $2::int8
ORDER BY t.task_index LIMIT 2000
