-- A worker that runs a sending task of job $1, if possible beside a replica of the service.
SELECT w.name, string_agg(coalesce(e.instance, s.name), ', ' ORDER BY e.instance, s.name) AS runs
FROM sched.running r
JOIN sched.worker w ON w.pool = 0 AND w.worker_id = r.worker_id
JOIN sched.step s ON s.pool = 0 AND s.job_id = r.job_id AND s.step = r.step
LEFT JOIN sched.endpoint e ON e.pool = 0 AND e.job_id = r.job_id
WHERE r.pool = 0
GROUP BY w.name
HAVING bool_or(r.job_id = $1 AND s.name LIKE 'send-%')
ORDER BY bool_or(r.is_service) DESC, w.name LIMIT 1
