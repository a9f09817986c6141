-- Quotas of jobs, and pools that require the sandbox.

-- NULL is no limit. Only an administrator changes a row, so reading one never conflicts (S4).
CREATE TABLE IF NOT EXISTS sched.quota (
    pool         int4 NOT NULL,
    user_name    text NOT NULL,
    cpus         int8 CHECK (cpus >= 0),
    waiting_jobs int8 CHECK (waiting_jobs >= 0),
    priority     int8,
    PRIMARY KEY (pool, user_name)
);

CREATE INDEX IF NOT EXISTS job_waiting ON sched.job (pool, user_name) WHERE state = 'pending';

CREATE OR REPLACE VIEW sched.quotas AS
SELECT q.pool, q.user_name AS role_name, 'cpus' AS quota, q.cpus AS limit_value,
       coalesce((SELECT a.cpus FROM sched.account a
                 WHERE a.pool = q.pool AND a.user_name = q.user_name), 0) AS used
FROM sched.quota q
UNION ALL
SELECT q.pool, q.user_name, 'waiting_jobs', q.waiting_jobs,
       (SELECT count(*) FROM sched.job j
        WHERE j.pool = q.pool AND j.user_name = q.user_name AND j.state = 'pending')
FROM sched.quota q
UNION ALL
SELECT q.pool, q.user_name, 'priority', q.priority,
       (SELECT max(j.priority)::int8 FROM sched.job j
        WHERE j.pool = q.pool AND j.user_name = q.user_name AND j.state = 'pending')
FROM sched.quota q;

-- If it is set, all tasks of the pool run in a sandbox, and may ask for these grants at most.
ALTER TABLE sched.pool ADD COLUMN IF NOT EXISTS sandbox jsonb;

-- See 0005_liveness.sql.
SET LOCAL check_function_bodies = off;
