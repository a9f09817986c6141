SELECT pool, job_id, name, state, finished_at FROM sched.job
