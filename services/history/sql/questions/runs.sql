-- The attempts of a period. One that expires while the query starts is both archived and live.
SELECT DISTINCT r.pool, r.job_id, r.task_index, r.attempt, r.user_name,
       coalesce(r.host, w.host, concat('worker ', r.pool, '/', r.worker_id)) AS host, r.started_at, r.finished_at
FROM live_worker w RIGHT JOIN (
    SELECT pool, job_id, task_index, attempt, user_name, worker_id, host, started_at, finished_at FROM attempt
    UNION ALL
    SELECT * FROM live_attempt
) r ON w.pool = r.pool AND w.worker_id = r.worker_id
WHERE r.started_at < $until AND (r.finished_at IS NULL OR r.finished_at >= $since)
