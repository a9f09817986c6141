-- The replicas of service $2 in pool $1, without the first $3. Each replica is a job.
-- Only those that contain $4, unless that is NULL.
SELECT r.name || '-' || r.number AS instance, r.version, r.job_id, e.healthy,
       e.host || ':' || e.port AS address, e.worker_id, t.attempts
FROM sched.replica r
LEFT JOIN sched.endpoint e ON e.pool = $1 AND e.job_id = r.job_id
LEFT JOIN sched.task t ON t.pool = $1 AND t.job_id = r.job_id
WHERE r.pool = $1::int4 AND r.name = $2::text
  AND ($4::text IS NULL OR strpos(lower(concat_ws(' ', r.name || '-' || r.number, e.host)), lower($4)) > 0)
ORDER BY r.number LIMIT 51 OFFSET $3::int8
