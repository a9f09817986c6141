-- The procedures through which users change a job, a service or a schedule.
--
-- Each passes a proof of its caller to a gate, and the gate begins with a hook that checks it. The
-- access rules replace the hooks, and make every procedure that takes a proof SECURITY DEFINER.

CREATE OR REPLACE FUNCTION sched.submit(in_pool int4, in_spec jsonb)
RETURNS int8 LANGUAGE plpgsql AS $$
BEGIN
    RETURN sched.gate_submit(in_pool, sched.proof(in_pool), in_spec);
END
$$;

CREATE OR REPLACE FUNCTION sched.cancel(in_pool int4, in_job_id int8)
RETURNS bool LANGUAGE plpgsql AS $$
BEGIN
    RETURN sched.gate_cancel(in_pool, sched.proof(in_pool), in_job_id);
END
$$;

CREATE OR REPLACE FUNCTION sched.retry(in_pool int4, in_job_id int8)
RETURNS int8 LANGUAGE plpgsql AS $$
BEGIN
    RETURN sched.gate_retry(in_pool, sched.proof(in_pool), in_job_id);
END
$$;

CREATE OR REPLACE FUNCTION sched.create_service(
    in_pool int4, in_name text, in_replicas int4, in_spec jsonb)
RETURNS void LANGUAGE plpgsql AS $$
BEGIN
    PERFORM sched.gate_service(in_pool, sched.proof(in_pool),
        'create', in_name, in_replicas, in_spec);
END
$$;

CREATE OR REPLACE FUNCTION sched.update_service(in_pool int4, in_name text, in_spec jsonb)
RETURNS int4 LANGUAGE plpgsql AS $$
BEGIN
    RETURN sched.gate_service(in_pool, sched.proof(in_pool), 'update', in_name, NULL, in_spec);
END
$$;

CREATE OR REPLACE FUNCTION sched.scale_service(in_pool int4, in_name text, in_replicas int4)
RETURNS void LANGUAGE plpgsql AS $$
BEGIN
    PERFORM sched.gate_service(in_pool, sched.proof(in_pool), 'scale', in_name, in_replicas, NULL);
END
$$;

CREATE OR REPLACE FUNCTION sched.autoscale_service(in_pool int4, in_name text, in_rule jsonb)
RETURNS void LANGUAGE plpgsql AS $$
BEGIN
    PERFORM sched.gate_service(in_pool, sched.proof(in_pool), 'autoscale', in_name, NULL, in_rule);
END
$$;

CREATE OR REPLACE FUNCTION sched.roll_back_service(in_pool int4, in_name text, in_version int4)
RETURNS int4 LANGUAGE plpgsql AS $$
BEGIN
    RETURN sched.gate_service(in_pool, sched.proof(in_pool),
        'roll back', in_name, in_version, NULL);
END
$$;

CREATE OR REPLACE FUNCTION sched.remove_service(in_pool int4, in_name text)
RETURNS void LANGUAGE plpgsql AS $$
BEGIN
    PERFORM sched.gate_service(in_pool, sched.proof(in_pool), 'remove', in_name, NULL, NULL);
END
$$;

CREATE OR REPLACE FUNCTION sched.add_schedule(
    in_pool int4, in_name text, in_schedule text, in_time_zone text, in_spec jsonb)
RETURNS timestamptz LANGUAGE plpgsql AS $$
BEGIN
    RETURN sched.gate_schedule(in_pool, sched.proof(in_pool),
        'add', in_name, in_schedule, in_time_zone, in_spec);
END
$$;

CREATE OR REPLACE FUNCTION sched.pause_schedule(in_pool int4, in_name text, in_paused bool)
RETURNS timestamptz LANGUAGE plpgsql AS $$
BEGIN
    RETURN sched.gate_schedule(in_pool, sched.proof(in_pool),
        CASE WHEN NOT in_paused THEN 'resume' ELSE 'pause' END, in_name, NULL, NULL, NULL);
END
$$;

CREATE OR REPLACE FUNCTION sched.remove_schedule(in_pool int4, in_name text)
RETURNS void LANGUAGE plpgsql AS $$
BEGIN
    PERFORM sched.gate_schedule(in_pool, sched.proof(in_pool), 'remove', in_name, NULL, NULL, NULL);
END
$$;

CREATE OR REPLACE FUNCTION sched.gate_submit(in_pool int4, in_token uuid, in_spec jsonb)
RETURNS int8 LANGUAGE plpgsql AS $$
BEGIN
    RETURN sched.submit_job(in_pool, sched.authorize_new(in_pool, in_token, in_spec));
END
$$;

CREATE OR REPLACE FUNCTION sched.gate_cancel(in_pool int4, in_token uuid, in_job_id int8)
RETURNS bool LANGUAGE plpgsql AS $$
BEGIN
    PERFORM sched.authorize(in_pool, in_token, in_job_id);
    RETURN sched.stop_job(in_pool, in_job_id);
END
$$;

CREATE OR REPLACE FUNCTION sched.gate_retry(in_pool int4, in_token uuid, in_job_id int8)
RETURNS int8 LANGUAGE plpgsql AS $$
BEGIN
    PERFORM sched.authorize(in_pool, in_token, in_job_id);
    RETURN sched.retry_job(in_pool, in_job_id);
END
$$;

-- in_number is the number of replicas, or for 'roll back' the version. The result is the new
-- version, if the action chooses one.
CREATE OR REPLACE FUNCTION sched.gate_service(
    in_pool int4, in_token uuid, in_action text, in_name text, in_number int4, in_spec jsonb)
RETURNS int4 LANGUAGE plpgsql AS $$
BEGIN
    IF in_action = 'create' THEN
        PERFORM sched.add_service(in_pool, in_name, in_number,
                                  sched.authorize_new(in_pool, in_token, in_spec));
        RETURN NULL;
    ELSIF in_action = 'update' THEN
        RETURN sched.add_version(in_pool, in_name,
                                 sched.authorize_service(in_pool, in_token, in_name, in_spec));
    END IF;
    PERFORM sched.authorize_service(in_pool, in_token, in_name, NULL);
    CASE in_action
        WHEN 'roll back' THEN RETURN sched.restore_version(in_pool, in_name, in_number);
        WHEN 'scale' THEN PERFORM sched.set_replicas(in_pool, in_name, in_number);
        WHEN 'autoscale' THEN PERFORM sched.set_scaling(in_pool, in_name, in_spec);
        WHEN 'remove' THEN PERFORM sched.retire_service(in_pool, in_name);
    END CASE;
    RETURN NULL;
END
$$;

-- Returns the next due time, if there is one.
CREATE OR REPLACE FUNCTION sched.gate_schedule(
    in_pool int4, in_token uuid, in_action text, in_name text, in_schedule text, in_time_zone text,
    in_spec jsonb)
RETURNS timestamptz LANGUAGE plpgsql AS $$
BEGIN
    IF in_action = 'add' THEN
        RETURN sched.insert_schedule(in_pool, in_name, in_schedule, in_time_zone,
                                     sched.authorize_new(in_pool, in_token, in_spec));
    END IF;
    PERFORM sched.authorize_schedule(in_pool, in_token, in_name);
    CASE in_action
        WHEN 'pause' THEN RETURN sched.set_paused(in_pool, in_name, true);
        WHEN 'resume' THEN RETURN sched.set_paused(in_pool, in_name, false);
        WHEN 'remove' THEN PERFORM sched.delete_schedule(in_pool, in_name);
    END CASE;
    RETURN NULL;
END
$$;

-- A gate that is still SECURITY DEFINER can meet one of the hooks below: in a statement that began
-- before they were loaded, or after an installer has created a missing one. They then refuse it.
CREATE OR REPLACE FUNCTION sched.refuse_definer() RETURNS void LANGUAGE plpgsql AS $$
BEGIN
    IF current_user <> session_user AND to_regclass('sched.caller') IS NOT NULL THEN
        RAISE EXCEPTION 'permission denied: the access rules of the scheduler are not loaded'
            USING ERRCODE = '42501', HINT = 'an administrator restores them with dbos install';
    END IF;
END
$$;

-- The hooks. They are loaded after all procedures that take a proof, so an interrupted reload
-- leaves none of those unguarded.
CREATE OR REPLACE FUNCTION sched.proof(in_pool int4) RETURNS uuid LANGUAGE plpgsql AS $$
BEGIN
    RETURN NULL;
END
$$;

-- Checks that the caller may change a job.
CREATE OR REPLACE FUNCTION sched.authorize(in_pool int4, in_proof uuid, in_job_id int8)
RETURNS void LANGUAGE plpgsql AS $$
BEGIN
    PERFORM sched.refuse_definer();
    PERFORM sched.require_job(in_pool, in_job_id);
END
$$;

-- Returns the specification that the caller's new job, service or schedule gets.
CREATE OR REPLACE FUNCTION sched.authorize_new(in_pool int4, in_proof uuid, in_spec jsonb)
RETURNS jsonb LANGUAGE plpgsql AS $$
BEGIN
    PERFORM sched.refuse_definer();
    RETURN in_spec;
END
$$;

-- Checks that the caller may change a service. Returns the part of in_update that it may apply.
CREATE OR REPLACE FUNCTION sched.authorize_service(
    in_pool int4, in_proof uuid, in_name text, in_update jsonb)
RETURNS jsonb LANGUAGE plpgsql AS $$
BEGIN
    PERFORM sched.refuse_definer();
    RETURN in_update;
END
$$;

CREATE OR REPLACE FUNCTION sched.authorize_schedule(in_pool int4, in_proof uuid, in_name text)
RETURNS void LANGUAGE plpgsql AS $$
BEGIN
    PERFORM sched.refuse_definer();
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
    ALTER FUNCTION sched.note_error SET dbos_provenance.essential = 'on';
    ALTER FUNCTION sched.renew SET dbos_provenance.essential = 'on';
    ALTER FUNCTION sched.append_output SET dbos_provenance.essential = 'on';
    ALTER FUNCTION sched.record_inputs SET dbos_provenance.essential = 'on';
    ALTER FUNCTION sched.commit_attempt SET dbos_provenance.essential = 'on';
EXCEPTION WHEN insufficient_privilege THEN
    NULL;
END
$$;
