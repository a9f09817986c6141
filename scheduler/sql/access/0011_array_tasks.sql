-- The rules for the tables of 0016_array_tasks.sql.

ALTER TABLE sched.task_dependency ENABLE ROW LEVEL SECURITY;
DROP POLICY IF EXISTS readers ON sched.task_dependency;
CREATE POLICY readers ON sched.task_dependency FOR SELECT USING (true);
ALTER TABLE sched.task_backlog ENABLE ROW LEVEL SECURITY;
DROP POLICY IF EXISTS readers ON sched.task_backlog;
CREATE POLICY readers ON sched.task_backlog FOR SELECT USING (true);
GRANT SELECT ON sched.task_dependency, sched.task_backlog TO PUBLIC;

-- See 0005_liveness.sql.
SET LOCAL check_function_bodies = off;
