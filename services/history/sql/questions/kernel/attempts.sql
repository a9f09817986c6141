SELECT a.pool, a.job_id, a.task_index, a.attempt, a.user_name, a.worker_id, NULL::text, a.started_at, a.finished_at
FROM sched.attempt a
UNION ALL
SELECT r.pool, r.job_id, r.task_index, r.attempt, j.user_name, r.worker_id, NULL, r.started_at, NULL
FROM sched.running r JOIN sched.job j ON j.pool = r.pool AND j.job_id = r.job_id
