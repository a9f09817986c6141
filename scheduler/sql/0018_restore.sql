-- When a schedule was added or last resumed. See jobs/restore.sql.
ALTER TABLE sched.cron ADD COLUMN IF NOT EXISTS enabled_at timestamptz;

-- See 0005_liveness.sql.
SET LOCAL check_function_bodies = off;
