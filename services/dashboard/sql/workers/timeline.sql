-- The running attempts of pool $1, and the last 1,000 that ended within $2 seconds. $3 selects one worker.
-- No index has the worker, so its attempts are sought only among the pool's last 20,000.
-- If $4 is true, they are sought in the whole period instead. GROUP BY gives that search a batch plan.
SELECT a.*, (SELECT left(name, 100) FROM sched.job j WHERE j.pool = $1 AND j.job_id = a.job_id) AS name,
       (SELECT name FROM sched.worker w WHERE w.pool = $1 AND w.worker_id = a.worker_id) AS worker_name
FROM ((SELECT *
       FROM (SELECT worker_id, job_id, task_index, started_at, finished_at, cause, exit_code, signal
             FROM sched.attempt
             WHERE pool = $1::int4 AND finished_at > now() - $2::int4 * interval '1 second'
             ORDER BY finished_at DESC
             LIMIT CASE WHEN $4::bool THEN 0 WHEN $3::int4 IS NULL THEN 1000 ELSE 20000 END) latest
       WHERE $3::int4 IS NULL OR worker_id = $3 ORDER BY finished_at DESC LIMIT 1000)
      UNION ALL
      (SELECT worker_id, job_id, task_index, started_at, finished_at, cause, exit_code, signal
       FROM sched.attempt
       WHERE pool = $1 AND worker_id = $3::int4 AND finished_at > now() - $2 * interval '1 second'
       GROUP BY 1, 2, 3, 4, 5, 6, 7, 8
       ORDER BY finished_at DESC
       -- A worker without orders has no attempts.
       LIMIT CASE WHEN $4::bool AND (SELECT serial FROM sched.worker WHERE pool = $1 AND worker_id = $3)
                                    IS DISTINCT FROM 0 THEN 1000 ELSE 0 END)
      UNION ALL
      (SELECT worker_id, job_id, task_index, started_at, NULL::timestamptz, NULL::text, NULL::int4, NULL::int4
       FROM sched.running WHERE pool = $1 AND ($3::int4 IS NULL OR worker_id = $3) LIMIT 1000)) a
ORDER BY a.worker_id, a.started_at
