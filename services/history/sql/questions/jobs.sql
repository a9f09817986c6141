-- A job that expires while the query starts is in both.
SELECT pool, job_id, name, state, finished_at FROM job UNION SELECT * FROM live_job
