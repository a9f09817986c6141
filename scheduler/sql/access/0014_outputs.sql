-- The rules for the tables of 0021_outputs.sql.

ALTER TABLE sched.written ENABLE ROW LEVEL SECURITY;
ALTER TABLE sched.follower ENABLE ROW LEVEL SECURITY;
DROP POLICY IF EXISTS readers ON sched.follower;
CREATE POLICY readers ON sched.follower FOR SELECT USING (true);
GRANT SELECT ON sched.follower TO PUBLIC;

-- See 0005_liveness.sql.
SET LOCAL check_function_bodies = off;
