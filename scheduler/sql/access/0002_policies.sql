-- Who may read and write each table. A reinstallation of the scheduler's procedures leaves all of
-- this in place, so a job never loses its owner.
--
-- Policies and triggers run under the caller's search_path, so each function here sets its own.

-- A1: until now "user" was any text. The first installation gives these rows to the installer.
UPDATE sched.cron SET spec = spec || jsonb_build_object('user', current_user)
WHERE to_regproc('sched.acts_for') IS NULL;
UPDATE sched.service_version SET spec = spec || jsonb_build_object('user', current_user)
WHERE to_regproc('sched.acts_for') IS NULL;

-- True if in_role has the privileges of in_owner. False if either role does not exist.
CREATE OR REPLACE FUNCTION sched.acts_for(in_role text, in_owner text)
RETURNS bool LANGUAGE plpgsql STABLE SET search_path = pg_catalog, pg_temp AS $$
BEGIN
    RETURN pg_has_role(to_regrole(quote_ident(in_role))::oid,
                       to_regrole(quote_ident(in_owner))::oid, 'USAGE') IS TRUE;
END
$$;

CREATE OR REPLACE FUNCTION sched.may_read(in_pool int4, in_job_id int8)
RETURNS bool LANGUAGE plpgsql STABLE SET search_path = pg_catalog, pg_temp AS $$
BEGIN
    RETURN EXISTS (SELECT 1 FROM sched.job j WHERE j.pool = in_pool AND j.job_id = in_job_id
                   AND sched.acts_for(current_user, j.owner))
        OR EXISTS (SELECT 1 FROM sched.job_reader r WHERE r.pool = in_pool AND r.job_id = in_job_id
                   AND sched.acts_for(current_user, r.role_name));
END
$$;

CREATE OR REPLACE FUNCTION sched.may_read_output(in_job_id int8, in_pool int4)
RETURNS bool LANGUAGE plpgsql STABLE SET search_path = pg_catalog, pg_temp AS $$
BEGIN
    RETURN EXISTS (SELECT 1 FROM sched.output_reader r WHERE r.job_id = in_job_id
                   AND r.pool = in_pool AND sched.acts_for(current_user, r.role_name));
END
$$;

-- A3. A trigger binds a role with BYPASSRLS too, which a policy would not.
CREATE OR REPLACE FUNCTION sched.stamp_caller()
RETURNS trigger LANGUAGE plpgsql SET search_path = pg_catalog, pg_temp AS $$
BEGIN
    NEW.role_name := current_user;
    RETURN NEW;
END
$$;
CREATE OR REPLACE TRIGGER stamp_caller BEFORE INSERT OR UPDATE ON sched.caller
    FOR EACH ROW EXECUTE FUNCTION sched.stamp_caller();

CREATE OR REPLACE FUNCTION sched.stamp_owner()
RETURNS trigger LANGUAGE plpgsql SET search_path = pg_catalog, pg_temp AS $$
BEGIN
    NEW.owner := NEW.user_name;
    RETURN NEW;
END
$$;
CREATE OR REPLACE TRIGGER stamp_owner BEFORE INSERT ON sched.job
    FOR EACH ROW EXECUTE FUNCTION sched.stamp_owner();

-- The mark tells a worker to ask sched.task_owner before it starts the task.
CREATE OR REPLACE FUNCTION sched.mark_owned()
RETURNS trigger LANGUAGE plpgsql SET search_path = pg_catalog, pg_temp AS $$
BEGIN
    NEW.spec := '{"owned": true, ' || substr(NEW.spec, 2);
    RETURN NEW;
END
$$;
CREATE OR REPLACE TRIGGER mark_owned BEFORE INSERT ON sched.launch
    FOR EACH ROW EXECUTE FUNCTION sched.mark_owned();

-- A command of the table task runs as the worker's own Unix user, so only administrators write one.
CREATE OR REPLACE FUNCTION sched.guard_command()
RETURNS trigger LANGUAGE plpgsql SET search_path = pg_catalog, pg_temp AS $$
BEGIN
    IF row_security_active(TG_RELID) THEN
        RAISE EXCEPTION 'permission denied: only an administrator sets the command of a task'
            USING ERRCODE = '42501', HINT = 'submit a job instead, with dbos run or sched.submit';
    END IF;
    RETURN NEW;
END
$$;
CREATE OR REPLACE TRIGGER guard_command BEFORE UPDATE OF command ON task
    FOR EACH ROW EXECUTE FUNCTION sched.guard_command();

GRANT USAGE ON SCHEMA sched TO PUBLIC;
GRANT SELECT ON sched.task_list, sched.worker_list, sched.endpoint TO PUBLIC;

-- A2: every table has row-level security and no policy for writes, so that pg_write_all_data
-- cannot decide what runs or as whom. The statements are spelt out, because the kernel would run a
-- loop again from its start for each table that it must lock.

-- Every role may read these.
ALTER TABLE sched.pool ENABLE ROW LEVEL SECURITY;
DROP POLICY IF EXISTS readers ON sched.pool;
CREATE POLICY readers ON sched.pool FOR SELECT USING (true);
ALTER TABLE sched.job ENABLE ROW LEVEL SECURITY;
DROP POLICY IF EXISTS readers ON sched.job;
CREATE POLICY readers ON sched.job FOR SELECT USING (true);
ALTER TABLE sched.task ENABLE ROW LEVEL SECURITY;
DROP POLICY IF EXISTS readers ON sched.task;
CREATE POLICY readers ON sched.task FOR SELECT USING (true);
ALTER TABLE sched.edge ENABLE ROW LEVEL SECURITY;
DROP POLICY IF EXISTS readers ON sched.edge;
CREATE POLICY readers ON sched.edge FOR SELECT USING (true);
ALTER TABLE sched.dependency ENABLE ROW LEVEL SECURITY;
DROP POLICY IF EXISTS readers ON sched.dependency;
CREATE POLICY readers ON sched.dependency FOR SELECT USING (true);
ALTER TABLE sched.queue ENABLE ROW LEVEL SECURITY;
DROP POLICY IF EXISTS readers ON sched.queue;
CREATE POLICY readers ON sched.queue FOR SELECT USING (true);
ALTER TABLE sched.worker ENABLE ROW LEVEL SECURITY;
DROP POLICY IF EXISTS readers ON sched.worker;
CREATE POLICY readers ON sched.worker FOR SELECT USING (true);
ALTER TABLE sched.running ENABLE ROW LEVEL SECURITY;
DROP POLICY IF EXISTS readers ON sched.running;
CREATE POLICY readers ON sched.running FOR SELECT USING (true);
ALTER TABLE sched.reservation ENABLE ROW LEVEL SECURITY;
DROP POLICY IF EXISTS readers ON sched.reservation;
CREATE POLICY readers ON sched.reservation FOR SELECT USING (true);
ALTER TABLE sched.account ENABLE ROW LEVEL SECURITY;
DROP POLICY IF EXISTS readers ON sched.account;
CREATE POLICY readers ON sched.account FOR SELECT USING (true);
ALTER TABLE sched.policy_switch ENABLE ROW LEVEL SECURITY;
DROP POLICY IF EXISTS readers ON sched.policy_switch;
CREATE POLICY readers ON sched.policy_switch FOR SELECT USING (true);
ALTER TABLE sched.model ENABLE ROW LEVEL SECURITY;
DROP POLICY IF EXISTS readers ON sched.model;
CREATE POLICY readers ON sched.model FOR SELECT USING (true);
ALTER TABLE sched.service ENABLE ROW LEVEL SECURITY;
DROP POLICY IF EXISTS readers ON sched.service;
CREATE POLICY readers ON sched.service FOR SELECT USING (true);
ALTER TABLE sched.replica ENABLE ROW LEVEL SECURITY;
DROP POLICY IF EXISTS readers ON sched.replica;
CREATE POLICY readers ON sched.replica FOR SELECT USING (true);
ALTER TABLE sched.job_reader ENABLE ROW LEVEL SECURITY;
DROP POLICY IF EXISTS readers ON sched.job_reader;
CREATE POLICY readers ON sched.job_reader FOR SELECT USING (true);
ALTER TABLE sched.output_reader ENABLE ROW LEVEL SECURITY;
DROP POLICY IF EXISTS readers ON sched.output_reader;
CREATE POLICY readers ON sched.output_reader FOR SELECT USING (true);
ALTER TABLE sched.unix_user ENABLE ROW LEVEL SECURITY;
DROP POLICY IF EXISTS readers ON sched.unix_user;
CREATE POLICY readers ON sched.unix_user FOR SELECT USING (true);
ALTER TABLE sched.task_worker ENABLE ROW LEVEL SECURITY;
DROP POLICY IF EXISTS readers ON sched.task_worker;
CREATE POLICY readers ON sched.task_worker FOR SELECT USING (true);
ALTER TABLE worker ENABLE ROW LEVEL SECURITY;
DROP POLICY IF EXISTS readers ON worker;
CREATE POLICY readers ON worker FOR SELECT USING (true);
GRANT SELECT ON sched.pool, sched.job, sched.task, sched.edge, sched.dependency, sched.queue,
    sched.worker, sched.running, sched.reservation, sched.account, sched.policy_switch, sched.model,
    sched.service, sched.replica, sched.job_reader, sched.output_reader, sched.unix_user,
    sched.task_worker, worker TO PUBLIC;

-- Only the owner and the readers of a job may read these.
ALTER TABLE sched.step ENABLE ROW LEVEL SECURITY;
DROP POLICY IF EXISTS readers ON sched.step;
CREATE POLICY readers ON sched.step FOR SELECT USING (sched.may_read(pool, job_id));
ALTER TABLE sched.launch ENABLE ROW LEVEL SECURITY;
DROP POLICY IF EXISTS readers ON sched.launch;
CREATE POLICY readers ON sched.launch FOR SELECT USING (sched.may_read(pool, job_id));
ALTER TABLE sched.environment ENABLE ROW LEVEL SECURITY;
DROP POLICY IF EXISTS readers ON sched.environment;
CREATE POLICY readers ON sched.environment FOR SELECT USING (sched.may_read(pool, job_id));
ALTER TABLE sched.attempt ENABLE ROW LEVEL SECURITY;
DROP POLICY IF EXISTS readers ON sched.attempt;
CREATE POLICY readers ON sched.attempt FOR SELECT USING (sched.may_read(pool, job_id));
GRANT SELECT ON sched.step, sched.launch, sched.environment, sched.attempt TO PUBLIC;

ALTER TABLE sched.output ENABLE ROW LEVEL SECURITY;
DROP POLICY IF EXISTS readers ON sched.output;
CREATE POLICY readers ON sched.output FOR SELECT USING (sched.may_read_output(job_id, pool));
ALTER TABLE sched.output_size ENABLE ROW LEVEL SECURITY;
DROP POLICY IF EXISTS readers ON sched.output_size;
CREATE POLICY readers ON sched.output_size FOR SELECT USING (sched.may_read_output(job_id, pool));
GRANT SELECT ON sched.output, sched.output_size TO PUBLIC;

-- Only the owner may read a specification.
ALTER TABLE sched.cron ENABLE ROW LEVEL SECURITY;
DROP POLICY IF EXISTS readers ON sched.cron;
CREATE POLICY readers ON sched.cron FOR SELECT
    USING (sched.acts_for(current_user, spec ->> 'user'));
ALTER TABLE sched.service_version ENABLE ROW LEVEL SECURITY;
DROP POLICY IF EXISTS readers ON sched.service_version;
CREATE POLICY readers ON sched.service_version FOR SELECT
    USING (sched.acts_for(current_user, spec ->> 'user'));
GRANT SELECT ON sched.cron, sched.service_version TO PUBLIC;

ALTER TABLE sched.caller ENABLE ROW LEVEL SECURITY;
DROP POLICY IF EXISTS callers ON sched.caller;
CREATE POLICY callers ON sched.caller FOR INSERT WITH CHECK (true);
GRANT INSERT ON sched.caller TO PUBLIC;

-- The paper's procedures run with their caller's privileges, because users may replace some.
GRANT INSERT, UPDATE, DELETE ON worker, sched.task_worker TO dbos_worker;
DROP POLICY IF EXISTS workers ON worker;
CREATE POLICY workers ON worker TO dbos_worker USING (true);
DROP POLICY IF EXISTS workers ON sched.task_worker;
CREATE POLICY workers ON sched.task_worker TO dbos_worker USING (true);

ALTER TABLE task ENABLE ROW LEVEL SECURITY;
GRANT SELECT, INSERT, UPDATE ON task TO dbos_worker;
DROP POLICY IF EXISTS workers_read ON task;
CREATE POLICY workers_read ON task FOR SELECT TO dbos_worker USING (true);
DROP POLICY IF EXISTS workers_report ON task;
CREATE POLICY workers_report ON task FOR UPDATE TO dbos_worker USING (true);
DROP POLICY IF EXISTS workers_place ON task;
CREATE POLICY workers_place ON task FOR INSERT TO dbos_worker WITH CHECK (command = '');

-- The procedures follow in this transaction. Compiling each with all that it calls would take most
-- of the installation's time.
SET LOCAL check_function_bodies = off;
