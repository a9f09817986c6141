-- The tables of the scheduler's access rules. docs/reference/access-rules.md describes the rules.
--
-- Invariants:
--   A1  The key "user" of every job, service and schedule is the role that created it.
--   A2  Only administrators write the tables of jobs. Other roles call SECURITY DEFINER procedures.
--   A3  Such a procedure learns its caller from sched.caller, never from session_user or a setting.

DO $$
BEGIN
    IF to_regrole('dbos_worker') IS NULL THEN
        CREATE ROLE dbos_worker;
    END IF;
END
$$;

-- NULL for a job that is older than the rules. Only administrators read or change such a job.
ALTER TABLE sched.job ADD COLUMN IF NOT EXISTS owner text;

-- A row proves to a SECURITY DEFINER procedure who has called it. It lasts for one call.
CREATE TABLE IF NOT EXISTS sched.caller (
    pool      int4 NOT NULL,
    token     uuid NOT NULL,
    role_name text,
    PRIMARY KEY (pool, token)
);

-- The roles that may read a job besides its owner.
CREATE TABLE IF NOT EXISTS sched.job_reader (
    pool      int4 NOT NULL,
    job_id    int8 NOT NULL,
    role_name text NOT NULL,
    PRIMARY KEY (pool, job_id, role_name),
    FOREIGN KEY (pool, job_id) REFERENCES sched.job ON DELETE CASCADE
);

-- The owner and the readers again, in the partition of the output. A reader can wait for output
-- only if its query stays in one partition.
CREATE TABLE IF NOT EXISTS sched.output_reader (
    job_id    int8 NOT NULL,
    pool      int4 NOT NULL,
    role_name text NOT NULL,
    PRIMARY KEY (job_id, pool, role_name),
    FOREIGN KEY (job_id, pool) REFERENCES sched.output_size ON DELETE CASCADE
);

-- The Unix user under which the jobs of a role run.
CREATE TABLE IF NOT EXISTS sched.unix_user (
    role_name text PRIMARY KEY,
    unix_user text NOT NULL CHECK (length(unix_user) BETWEEN 1 AND 255)
);
