-- Jobs that run in a branch. jobs/atomic.sql describes the protocol.

ALTER TABLE sched.step ADD COLUMN IF NOT EXISTS atomic bool,
                       ADD COLUMN IF NOT EXISTS review bool,
                       ADD COLUMN IF NOT EXISTS branch text;

-- The attempts of atomic tasks whose branch was merged, or left for a review.
CREATE TABLE IF NOT EXISTS sched.success (
    pool       int4 NOT NULL,
    job_id     int8 NOT NULL,
    task_index int8 NOT NULL,
    attempt    int4 NOT NULL,
    branch     text NOT NULL,
    PRIMARY KEY (pool, job_id, task_index, attempt)
);

-- What such an attempt has read, as it was at the attempt's end. Spans may hold keys that the job's
-- owner cannot read, so only administrators read this table.
CREATE TABLE IF NOT EXISTS sched.input (
    pool        int4 NOT NULL,
    job_id      int8 NOT NULL,
    task_index  int8 NOT NULL,
    attempt     int4 NOT NULL,
    position    int8 NOT NULL,
    kind        text NOT NULL,  -- table, file, directory or unknown
    name        text NOT NULL,  -- a table's name, a path, or why the inputs are unknown
    user_name   text,           -- whose tree has the path
    table_oid   int8,
    spans       bytea,          -- the keys and ranges of the table
    fingerprint text,           -- NULL for a path that did not exist
    PRIMARY KEY (pool, job_id, task_index, attempt, position)
);

-- See 0005_liveness.sql.
SET LOCAL check_function_bodies = off;
