-- The functions that run after each attempt, and their pending calls. See jobs/hooks.sql.

CREATE TABLE IF NOT EXISTS sched.hook (
    pool int4 NOT NULL,
    name text NOT NULL,  -- the function, with its schema
    PRIMARY KEY (pool, name)
);

CREATE TABLE IF NOT EXISTS sched.hook_call (
    pool       int4        NOT NULL,
    name       text        NOT NULL,
    job_id     int8        NOT NULL,
    task_index int8        NOT NULL,
    attempt    int4        NOT NULL,
    ended_at   timestamptz NOT NULL,
    due_at     timestamptz NOT NULL,  -- -infinity before the first try
    tries      int4        NOT NULL DEFAULT 0,
    error      text,
    PRIMARY KEY (pool, name, job_id, task_index, attempt)
);
CREATE INDEX IF NOT EXISTS hook_call_by_time ON sched.hook_call (pool, due_at, ended_at);

-- See 0005_liveness.sql.
SET LOCAL check_function_bodies = off;
