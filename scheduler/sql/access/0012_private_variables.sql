-- A share does not cover a job's variables. sched.launch has those that the job sets itself, and its
-- stored standard input.

CREATE OR REPLACE FUNCTION sched.owns(in_pool int4, in_job_id int8)
RETURNS bool LANGUAGE plpgsql STABLE SET search_path = pg_catalog, pg_temp AS $$
BEGIN
    RETURN sched.acts_for(current_user, sched.owner_of(in_pool, in_job_id));
END
$$;

DROP POLICY IF EXISTS readers ON sched.environment;
CREATE POLICY readers ON sched.environment FOR SELECT USING (sched.owns(pool, job_id));
DROP POLICY IF EXISTS readers ON sched.launch;
CREATE POLICY readers ON sched.launch FOR SELECT USING (sched.owns(pool, job_id));

-- The rule for the table of 0019_refusals.sql.
ALTER TABLE sched.refusal ENABLE ROW LEVEL SECURITY;
DROP POLICY IF EXISTS readers ON sched.refusal;
CREATE POLICY readers ON sched.refusal FOR SELECT USING (sched.may_read(pool, job_id));
GRANT SELECT ON sched.refusal TO PUBLIC;

-- See 0005_liveness.sql.
SET LOCAL check_function_bodies = off;
