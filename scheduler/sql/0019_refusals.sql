-- What the database has refused of a worker's syncs. See jobs/refusals.sql.
CREATE TABLE IF NOT EXISTS sched.refusal (
    pool       int4        NOT NULL,
    worker_id  int4        NOT NULL,
    job_id     int8        NOT NULL,  -- 0 for an error that is not about the end of an attempt
    task_index int8        NOT NULL,
    error      text        NOT NULL,
    failed_at  timestamptz NOT NULL,  -- the last try
    report     jsonb,                 -- the end of the attempt, as sched.sync takes it
    ended_at   timestamptz,
    cpus       int4,                  -- what the attempt had reserved
    PRIMARY KEY (pool, worker_id, job_id, task_index)
);

-- When a worker publishes a refused message again. NULL: at once.
ALTER TABLE sched.notice ADD COLUMN IF NOT EXISTS retry_at timestamptz;

-- See 0005_liveness.sql.
SET LOCAL check_function_bodies = off;
