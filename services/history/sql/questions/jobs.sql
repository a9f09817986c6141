SELECT pool, job_id, name, state, finished_at FROM job UNION ALL SELECT * FROM live_job
