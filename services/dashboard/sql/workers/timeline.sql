-- The running attempts of pool $1, and the last 1,000 that ended within $2 seconds. $3 selects one worker.
-- Its attempts may be anywhere in the index, so GROUP BY gives their search a batch plan.
SELECT a.*, left(j.name, 100) AS name, w.name AS worker_name
FROM ((SELECT worker_id, job_id, task_index, started_at, finished_at, cause, exit_code, signal
       FROM sched.attempt
       WHERE pool = $1::int4 AND finished_at > now() - $2::int4 * interval '1 second'
       ORDER BY finished_at DESC LIMIT CASE WHEN $3::int4 IS NULL THEN 1000 ELSE 0 END)
      UNION ALL
      (SELECT worker_id, job_id, task_index, started_at, finished_at, cause, exit_code, signal
       FROM sched.attempt
       WHERE pool = $1 AND worker_id = $3::int4 AND finished_at > now() - $2 * interval '1 second'
       GROUP BY 1, 2, 3, 4, 5, 6, 7, 8
       ORDER BY finished_at DESC LIMIT CASE WHEN $3::int4 IS NULL THEN 0 ELSE 1000 END)
      UNION ALL
      (SELECT worker_id, job_id, task_index, started_at, NULL::timestamptz, NULL::text, NULL::int4, NULL::int4
       FROM sched.running WHERE pool = $1 AND ($3::int4 IS NULL OR worker_id = $3) LIMIT 1000)) a
LEFT JOIN sched.job j ON j.pool = $1 AND j.job_id = a.job_id
LEFT JOIN sched.worker w ON w.pool = $1 AND w.worker_id = a.worker_id
ORDER BY a.worker_id, a.started_at
