-- What a pool must remember across a rollback of the cluster. See jobs/rollback.sql.

-- exchanges counts the changes that a program outside the database has seen. Workers with an id
-- below first_worker_id have joined before a rollback.
ALTER TABLE sched.pool ADD COLUMN IF NOT EXISTS exchanges int8 NOT NULL DEFAULT 0,
                       ADD COLUMN IF NOT EXISTS first_worker_id int4 NOT NULL DEFAULT 0;

-- A copy of the pool's counters that does not go back.
CREATE TABLE IF NOT EXISTS sched.issued (
    pool           int4 PRIMARY KEY,
    exchanges      int8 NOT NULL,
    last_job_id    int8 NOT NULL,
    last_worker_id int4 NOT NULL
);

DO $$
BEGIN
    ALTER TABLE sched.issued SET (dbos.cluster_local = true);
EXCEPTION
    -- The option needs a superuser, the default database and protocol 14. PostgreSQL lacks it.
    WHEN invalid_parameter_value OR insufficient_privilege OR object_not_in_prerequisite_state THEN
        NULL;
END
$$;

-- See 0005_liveness.sql.
SET LOCAL check_function_bodies = off;
