-- Job $2 of pool $1 with its first step, and the state of its task $3.
-- Its environment may hold secrets and is left out.
SELECT j.name, j.user_name, j.kind, j.state, j.priority, j.cron, j.tasks, j.running, j.succeeded,
       j.failed, j.cancelled, j.aborted, j.submitted_at, j.started_at, j.finished_at,
       to_jsonb(s.command)::text AS command, s.cwd, s.cpus, s.memory, s.time_limit_s, s.retries,
       s.resources::text AS resources, array_to_string(s.labels, ', ') AS labels, s.step IS NOT NULL AS is_readable,
       (SELECT replace(t.state, 'waiting', 'pending') FROM sched.task t
        WHERE t.pool = $1 AND t.job_id = $2 AND t.task_index >= $3::int8 AND t.first_index <= $3
          AND ($3 - t.first_index) % t.stride = 0 ORDER BY t.task_index LIMIT 1) AS task_state,
       (SELECT jsonb_agg(d.after_job_id)::text FROM sched.dependency d
        WHERE d.pool = $1 AND d.job_id = $2) AS after
FROM sched.job j LEFT JOIN sched.step s ON s.pool = $1 AND s.job_id = $2 AND s.step = 0
WHERE j.pool = $1::int4 AND j.job_id = $2::int8
