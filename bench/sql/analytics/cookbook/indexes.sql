-- The indexes of sched.job, sched.attempt and directory.
CREATE INDEX ON job (pool, finished_at) WHERE finished_at IS NOT NULL;
CREATE INDEX ON job (pool, state, job_id) WHERE state <> 'succeeded';
CREATE INDEX ON attempt (pool, finished_at);
CREATE INDEX ON directory (home, user_name, file_id);
