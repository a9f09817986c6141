-- What a merged attempt of an atomic task has written to one directory or table, in parts of
-- bounded size. See jobs/stale.sql.
CREATE TABLE IF NOT EXISTS sched.written (
    pool        int4        NOT NULL,
    job_id      int8        NOT NULL,
    table_oid   int8        NOT NULL,  -- 0 for a directory
    name        text        NOT NULL,  -- the directory's path, or the table's name
    user_name   text        NOT NULL,  -- whose tree has the directory; empty for a table
    task_index  int8        NOT NULL,
    attempt     int4        NOT NULL,
    part        int4        NOT NULL,
    written_at  timestamptz NOT NULL,
    entries     jsonb,                 -- by name, the fingerprints before and after
    writes      bytea,                 -- this and the rest: from dbos_branch_writes
    has_deleted bool,
    lowest_key  bytea,
    highest_key bytea,
    PRIMARY KEY (pool, job_id, table_oid, name, user_name, task_index, attempt, part)
);

-- The dependencies that an atomic job's reruns follow. Unlike those of sched.dependency, they stay
-- once they are met. See jobs/pipelines.sql.
CREATE TABLE IF NOT EXISTS sched.follower (
    pool         int4 NOT NULL,
    job_id       int8 NOT NULL,
    after_job_id int8 NOT NULL,
    PRIMARY KEY (pool, job_id, after_job_id)
);
CREATE INDEX IF NOT EXISTS follower_by_cause ON sched.follower (pool, after_job_id, job_id);

DROP FUNCTION IF EXISTS sched.file_inputs(jsonb, int8[], int8[], jsonb);
DROP FUNCTION IF EXISTS sched.fingerprint(text, text, text);

-- See 0005_liveness.sql.
SET LOCAL check_function_bodies = off;
