SELECT DISTINCT concat('job:', pool, '/', job_id) AS job, name, state, finished_at FROM jobs
