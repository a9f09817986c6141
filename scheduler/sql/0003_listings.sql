-- Indexes for listings, such as those of the dashboard.

-- Finds the attempts that ended in a period.
CREATE INDEX IF NOT EXISTS attempt_by_end ON sched.attempt (pool, finished_at);

-- Finds the few jobs that have not succeeded among the many that have.
CREATE INDEX IF NOT EXISTS job_by_state ON sched.job (pool, state, job_id) WHERE state <> 'succeeded';
