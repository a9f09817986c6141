-- When a schedule was added or last resumed. See jobs/restore.sql.
ALTER TABLE sched.cron ADD COLUMN IF NOT EXISTS enabled_at timestamptz;

-- A rollback leaves sched.issued alone. The option of 0012_rollback.sql works only in the default database.
DO $$
BEGIN
    IF current_database() <> 'dbos' THEN
        ALTER TABLE sched.issued SET (dbos.irreversible = true);
    END IF;
EXCEPTION
    -- The option needs a superuser and a finished upgrade. PostgreSQL lacks it.
    WHEN invalid_parameter_value OR insufficient_privilege OR object_not_in_prerequisite_state THEN
        NULL;
END
$$;

-- See 0005_liveness.sql.
SET LOCAL check_function_bodies = off;
