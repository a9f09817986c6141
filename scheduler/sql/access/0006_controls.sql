-- The rules for the tables of 0009_controls.sql.

ALTER TABLE sched.gang_key ENABLE ROW LEVEL SECURITY;
ALTER TABLE sched.notice ENABLE ROW LEVEL SECURITY;
ALTER TABLE sched.finisher ENABLE ROW LEVEL SECURITY;
DROP POLICY IF EXISTS readers ON sched.finisher;
CREATE POLICY readers ON sched.finisher FOR SELECT USING (true);
GRANT SELECT ON sched.finisher TO PUBLIC;

-- See 0005_liveness.sql.
SET LOCAL check_function_bodies = off;
