-- The rules for the table of 0012_rollback.sql.

ALTER TABLE sched.issued ENABLE ROW LEVEL SECURITY;
DROP POLICY IF EXISTS readers ON sched.issued;
CREATE POLICY readers ON sched.issued FOR SELECT USING (true);
GRANT SELECT ON sched.issued TO PUBLIC;

-- See 0005_liveness.sql.
SET LOCAL check_function_bodies = off;
