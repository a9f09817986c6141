-- The public names of the procedures that change a job, a service or a schedule. The access rules
-- replace these with versions that check the caller first.

CREATE OR REPLACE FUNCTION sched.submit(in_pool int4, in_spec jsonb)
RETURNS int8 LANGUAGE plpgsql AS $$
BEGIN
    RETURN sched.submit_job(in_pool, in_spec);
END
$$;

CREATE OR REPLACE FUNCTION sched.cancel(in_pool int4, in_job_id int8)
RETURNS bool LANGUAGE plpgsql AS $$
BEGIN
    RETURN sched.stop_job(in_pool, in_job_id);
END
$$;

CREATE OR REPLACE FUNCTION sched.retry(in_pool int4, in_job_id int8)
RETURNS int8 LANGUAGE plpgsql AS $$
BEGIN
    RETURN sched.retry_job(in_pool, in_job_id);
END
$$;

CREATE OR REPLACE FUNCTION sched.create_service(
    in_pool int4, in_name text, in_replicas int4, in_spec jsonb)
RETURNS void LANGUAGE plpgsql AS $$
BEGIN
    PERFORM sched.add_service(in_pool, in_name, in_replicas, in_spec);
END
$$;

CREATE OR REPLACE FUNCTION sched.update_service(in_pool int4, in_name text, in_spec jsonb)
RETURNS int4 LANGUAGE plpgsql AS $$
BEGIN
    RETURN sched.add_version(in_pool, in_name, in_spec);
END
$$;

CREATE OR REPLACE FUNCTION sched.scale_service(in_pool int4, in_name text, in_replicas int4)
RETURNS void LANGUAGE plpgsql AS $$
BEGIN
    PERFORM sched.set_replicas(in_pool, in_name, in_replicas);
END
$$;

CREATE OR REPLACE FUNCTION sched.autoscale_service(in_pool int4, in_name text, in_rule jsonb)
RETURNS void LANGUAGE plpgsql AS $$
BEGIN
    PERFORM sched.set_scaling(in_pool, in_name, in_rule);
END
$$;

CREATE OR REPLACE FUNCTION sched.roll_back_service(in_pool int4, in_name text, in_version int4)
RETURNS int4 LANGUAGE plpgsql AS $$
BEGIN
    RETURN sched.restore_version(in_pool, in_name, in_version);
END
$$;

CREATE OR REPLACE FUNCTION sched.remove_service(in_pool int4, in_name text)
RETURNS void LANGUAGE plpgsql AS $$
BEGIN
    PERFORM sched.retire_service(in_pool, in_name);
END
$$;

CREATE OR REPLACE FUNCTION sched.add_schedule(
    in_pool int4, in_name text, in_schedule text, in_time_zone text, in_spec jsonb)
RETURNS timestamptz LANGUAGE plpgsql AS $$
BEGIN
    RETURN sched.insert_schedule(in_pool, in_name, in_schedule, in_time_zone, in_spec);
END
$$;

CREATE OR REPLACE FUNCTION sched.pause_schedule(in_pool int4, in_name text, in_paused bool)
RETURNS timestamptz LANGUAGE plpgsql AS $$
BEGIN
    RETURN sched.set_paused(in_pool, in_name, in_paused);
END
$$;

CREATE OR REPLACE FUNCTION sched.remove_schedule(in_pool int4, in_name text)
RETURNS void LANGUAGE plpgsql AS $$
BEGIN
    PERFORM sched.delete_schedule(in_pool, in_name);
END
$$;

-- A procedure that takes a proof calls sched.authorize with it. Under the access rules it is
-- SECURITY DEFINER, and these two let only the job's owner pass. They are loaded after all such
-- procedures, so an interrupted reload leaves none of them unguarded.
CREATE OR REPLACE FUNCTION sched.proof(in_pool int4) RETURNS uuid LANGUAGE plpgsql AS $$
BEGIN
    RETURN NULL;
END
$$;

CREATE OR REPLACE FUNCTION sched.authorize(in_pool int4, in_proof uuid, in_job_id int8)
RETURNS void LANGUAGE plpgsql AS $$
BEGIN
    PERFORM sched.require_job(in_pool, in_job_id);
END
$$;

-- The procedures that end work, or keep it alive, go on while the journal of provenance events is
-- full. PostgreSQL has no journal, and lets only a superuser store a custom setting.
DO $$
BEGIN
    ALTER FUNCTION sched.sync SET dbos_provenance.essential = 'on';
    ALTER FUNCTION sched.leave SET dbos_provenance.essential = 'on';
    ALTER FUNCTION sched.tick SET dbos_provenance.essential = 'on';
    ALTER FUNCTION sched.stop_job SET dbos_provenance.essential = 'on';
    ALTER FUNCTION sched.report_duty SET dbos_provenance.essential = 'on';
    ALTER FUNCTION sched.deploy SET dbos_provenance.essential = 'on';
    -- A nearly full disk would also refuse these. Each writes a bounded amount: a worker's row, a
    -- job's retained output, or an attempt's result. A merge does not inherit the mark, because it
    -- writes any amount of a user's data.
    ALTER FUNCTION sched_join(int4, int4, int4, int4, text) SET dbos_provenance.essential = 'on';
    ALTER FUNCTION sched_check_in(int4, int4, int8[]) SET dbos_provenance.essential = 'on';
    ALTER FUNCTION sched.join SET dbos_provenance.essential = 'on';
    ALTER FUNCTION sched.renew SET dbos_provenance.essential = 'on';
    ALTER FUNCTION sched.append_output SET dbos_provenance.essential = 'on';
    ALTER FUNCTION sched.record_inputs SET dbos_provenance.essential = 'on';
    ALTER FUNCTION sched.commit_attempt SET dbos_provenance.essential = 'on';
EXCEPTION WHEN insufficient_privilege THEN
    NULL;
END
$$;
