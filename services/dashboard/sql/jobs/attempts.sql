-- The running and ended attempts of tasks $3 to $4 of job $2 in pool $1, without the first $5.
-- Only those of the tasks in state $6, unless that is NULL.
SELECT a.*, s.name AS task_name, w.name AS worker_name
FROM ((SELECT task_index, attempt, worker_id, started_at, finished_at, cause, exit_code, signal,
              cpu_s, peak_memory, detail
       FROM sched.attempt
       WHERE pool = $1::int4 AND job_id = $2::int8 AND task_index BETWEEN $3::int8 AND $4::int8
         AND ($6::text IS NULL OR task_index IN (
             SELECT task_index FROM sched.task WHERE pool = $1 AND job_id = $2 AND state = $6))
       ORDER BY task_index, attempt LIMIT $5::int8 + 51)
      UNION ALL
      SELECT task_index, attempt, worker_id, started_at, NULL, NULL, NULL, NULL, NULL, NULL, stop
      FROM sched.running WHERE pool = $1 AND job_id = $2 AND task_index BETWEEN $3 AND $4
        AND coalesce($6, 'running') = 'running'
      ORDER BY 1, 2 LIMIT 51 OFFSET $5) a
LEFT JOIN sched.task t ON t.pool = $1 AND t.job_id = $2 AND t.task_index = a.task_index
LEFT JOIN sched.step s ON s.pool = $1 AND s.job_id = $2 AND s.step = t.step
LEFT JOIN sched.worker w ON w.pool = $1 AND w.worker_id = a.worker_id
ORDER BY a.task_index, a.attempt
