-- The rules for the tables of 0011_bounded_steps.sql.

ALTER TABLE sched.backlog ENABLE ROW LEVEL SECURITY;
DROP POLICY IF EXISTS readers ON sched.backlog;
CREATE POLICY readers ON sched.backlog FOR SELECT USING (true);
ALTER TABLE sched.slurm_id ENABLE ROW LEVEL SECURITY;
DROP POLICY IF EXISTS readers ON sched.slurm_id;
CREATE POLICY readers ON sched.slurm_id FOR SELECT USING (true);
GRANT SELECT ON sched.backlog, sched.slurm_id TO PUBLIC;

-- See 0005_liveness.sql.
SET LOCAL check_function_bodies = off;
