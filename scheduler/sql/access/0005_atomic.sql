-- The rules for the tables of 0008_atomic.sql.

ALTER TABLE sched.input ENABLE ROW LEVEL SECURITY;
ALTER TABLE sched.success ENABLE ROW LEVEL SECURITY;
DROP POLICY IF EXISTS readers ON sched.success;
CREATE POLICY readers ON sched.success FOR SELECT USING (true);
GRANT SELECT ON sched.success TO PUBLIC;

-- See 0005_liveness.sql.
SET LOCAL check_function_bodies = off;
