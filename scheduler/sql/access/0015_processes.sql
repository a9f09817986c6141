-- The rules for the tables of 0022_processes.sql and 0023_hooks.sql. A share of a job does not cover its
-- processes, because their arguments may come from its variables.

ALTER TABLE sched.process ENABLE ROW LEVEL SECURITY;
DROP POLICY IF EXISTS readers ON sched.process;
CREATE POLICY readers ON sched.process FOR SELECT USING (sched.owns(pool, job_id));
ALTER TABLE sched.descriptor ENABLE ROW LEVEL SECURITY;
DROP POLICY IF EXISTS readers ON sched.descriptor;
CREATE POLICY readers ON sched.descriptor FOR SELECT USING (sched.owns(pool, job_id));
GRANT SELECT ON sched.process, sched.descriptor TO PUBLIC;

ALTER TABLE sched.hook ENABLE ROW LEVEL SECURITY;
ALTER TABLE sched.hook_call ENABLE ROW LEVEL SECURITY;

-- See 0005_liveness.sql.
SET LOCAL check_function_bodies = off;
