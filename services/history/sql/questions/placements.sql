SELECT concat('job:', pool, '/', job_id) AS job, task_index, attempt, user_name, host, started_at, finished_at
FROM (SELECT DISTINCT * FROM runs) r
