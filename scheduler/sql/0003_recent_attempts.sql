-- Finds the attempts that ended in a period, for the timeline of the workers.
CREATE INDEX IF NOT EXISTS attempt_by_end ON sched.attempt (pool, finished_at);
