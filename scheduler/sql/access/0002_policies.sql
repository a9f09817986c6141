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
-- cannot decide what runs or as whom. The second column selects the rows that a role may read.
DO $$
DECLARE
    rule record;
    name text;
BEGIN
    FOR rule IN SELECT * FROM (VALUES
        ('sched.pool sched.job sched.task sched.edge sched.dependency sched.queue sched.worker '
            || 'sched.running sched.reservation sched.account sched.policy_switch sched.model '
            || 'sched.service sched.replica sched.job_reader sched.output_reader sched.unix_user '
            || 'sched.task_worker worker', 'true'),
        ('sched.step sched.launch sched.environment sched.attempt', 'sched.may_read(pool, job_id)'),
        ('sched.output sched.output_size', 'sched.may_read_output(job_id, pool)'),
        ('sched.cron sched.service_version', 'sched.acts_for(current_user, spec ->> ''user'')')
    ) AS r (tables, visible)
    LOOP
        FOREACH name IN ARRAY string_to_array(rule.tables, ' ') LOOP
            EXECUTE format('ALTER TABLE %s ENABLE ROW LEVEL SECURITY', name);
            EXECUTE format('DROP POLICY IF EXISTS readers ON %s', name);
            EXECUTE format('CREATE POLICY readers ON %s FOR SELECT USING (%s)', name, rule.visible);
            EXECUTE format('GRANT SELECT ON %s TO PUBLIC', name);
        END LOOP;
    END LOOP;
END
$$;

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
