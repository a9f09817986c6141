-- The roles whose tasks must run in a sandbox, and the rules for the table of 0007_quotas.sql.

-- `public` stands for all roles that have no row, no Unix user and no administrator's rights.
CREATE TABLE IF NOT EXISTS sched.sandbox_role (
    role_name text  PRIMARY KEY,
    role_id   int8,
    grants    jsonb NOT NULL  -- the most that a task may ask for
);

ALTER TABLE sched.sandbox_role ENABLE ROW LEVEL SECURITY;
DROP POLICY IF EXISTS readers ON sched.sandbox_role;
CREATE POLICY readers ON sched.sandbox_role FOR SELECT USING (true);
ALTER TABLE sched.quota ENABLE ROW LEVEL SECURITY;
DROP POLICY IF EXISTS readers ON sched.quota;
CREATE POLICY readers ON sched.quota FOR SELECT USING (true);
GRANT SELECT ON sched.sandbox_role, sched.quota, sched.quotas TO PUBLIC;

-- See 0005_liveness.sql.
SET LOCAL check_function_bodies = off;
