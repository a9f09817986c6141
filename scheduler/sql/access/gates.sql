-- The checks of the SECURITY DEFINER procedures through which users change jobs, services and
-- schedules. They replace the hooks of jobs/entry_points.sql.
--
-- Inside them current_user is the administrator who installed the rules. session_user does not name
-- the caller either: one role's function may run in another role's session. The caller therefore
-- writes a row of sched.caller with its own privileges, and passes that row's token (A3).

CREATE OR REPLACE FUNCTION sched.prove_caller(in_pool int4)
RETURNS uuid LANGUAGE plpgsql SET search_path = pg_catalog, pg_temp AS $$
DECLARE
    proof uuid := gen_random_uuid();
BEGIN
    INSERT INTO sched.caller (pool, token) VALUES (in_pool, proof);
    RETURN proof;
END
$$;

-- Uses up a token, and returns the role that made it.
CREATE OR REPLACE FUNCTION sched.take_caller(in_pool int4, in_token uuid)
RETURNS text LANGUAGE plpgsql AS $$
DECLARE
    caller text;
BEGIN
    DELETE FROM sched.caller c WHERE c.pool = in_pool AND c.token = in_token
    RETURNING c.role_name INTO caller;
    IF to_regrole(quote_ident(caller)) IS NULL THEN
        RAISE EXCEPTION 'permission denied: the caller is not a known role' USING ERRCODE = '42501';
    END IF;
    RETURN caller;
END
$$;

-- A1. The login of a task owns nothing, because its owner's quotas and rules would not apply.
CREATE OR REPLACE FUNCTION sched.owned_by(in_spec jsonb, in_caller text)
RETURNS jsonb LANGUAGE plpgsql AS $$
BEGIN
    IF in_caller ~ '^dbos_task_[0-9a-f]{32}$' THEN
        RAISE EXCEPTION 'permission denied: the login of a task cannot own a job'
            USING ERRCODE = '42501', HINT = 'run SET ROLE with the owner of the task first';
    END IF;
    RETURN in_spec || jsonb_build_object('user', in_caller);
END
$$;

-- in_what names the object in the error, as in 'job 7'.
CREATE OR REPLACE FUNCTION sched.require_owner(in_caller text, in_owner text, in_what text)
RETURNS void LANGUAGE plpgsql AS $$
BEGIN
    IF NOT (sched.acts_for(in_caller, in_owner) OR sched.acts_for(in_caller, current_user)) THEN
        RAISE EXCEPTION 'permission denied: % belongs to %', in_what,
            coalesce(in_owner, 'the administrators') USING ERRCODE = '42501';
    END IF;
END
$$;

CREATE OR REPLACE FUNCTION sched.proof(in_pool int4) RETURNS uuid LANGUAGE plpgsql AS $$
BEGIN
    RETURN sched.prove_caller(in_pool);
END
$$;

CREATE OR REPLACE FUNCTION sched.authorize(in_pool int4, in_proof uuid, in_job_id int8)
RETURNS void LANGUAGE plpgsql AS $$
DECLARE
    caller text := sched.take_caller(in_pool, in_proof);
BEGIN
    PERFORM sched.require_job(in_pool, in_job_id);
    PERFORM sched.require_owner(caller, sched.owner_of(in_pool, in_job_id), 'job ' || in_job_id);
END
$$;

CREATE OR REPLACE FUNCTION sched.authorize_new(in_pool int4, in_proof uuid, in_spec jsonb)
RETURNS jsonb LANGUAGE plpgsql AS $$
BEGIN
    RETURN sched.owned_by(in_spec, sched.take_caller(in_pool, in_proof));
END
$$;

-- A1. The array's owner may be none, or a role whose name another role has taken since.
CREATE OR REPLACE FUNCTION sched.inherit_owner(in_pool int4, in_job_id int8, in_array_id int8)
RETURNS void LANGUAGE plpgsql AS $$
DECLARE
    holder text := (SELECT j.owner FROM sched.job j WHERE j.pool = in_pool AND j.job_id = in_array_id);
    id     int8 := (SELECT o.role_id FROM sched.job_owner o
                    WHERE o.pool = in_pool AND o.job_id = in_array_id);
BEGIN
    UPDATE sched.job j SET owner = holder WHERE j.pool = in_pool AND j.job_id = in_job_id;
    UPDATE sched.job_owner o SET role_id = id WHERE o.pool = in_pool AND o.job_id = in_job_id;
END
$$;

-- A1: an update cannot change the key "user".
CREATE OR REPLACE FUNCTION sched.authorize_service(
    in_pool int4, in_proof uuid, in_name text, in_update jsonb)
RETURNS jsonb LANGUAGE plpgsql AS $$
DECLARE
    caller text := sched.take_caller(in_pool, in_proof);
    holder text;
BEGIN
    PERFORM sched.lock_service(in_pool, in_name);
    SELECT sched.same_role(v.spec ->> 'user', v.owner_id) INTO holder FROM sched.service_version v
    WHERE v.pool = in_pool AND v.name = in_name ORDER BY v.version DESC LIMIT 1;
    PERFORM sched.require_owner(caller, holder, 'the service ' || in_name);
    RETURN in_update - 'user';
END
$$;

CREATE OR REPLACE FUNCTION sched.authorize_schedule(in_pool int4, in_proof uuid, in_name text)
RETURNS void LANGUAGE plpgsql AS $$
DECLARE
    caller text := sched.take_caller(in_pool, in_proof);
    holder text;
BEGIN
    SELECT sched.same_role(c.spec ->> 'user', c.owner_id) INTO holder FROM sched.cron c
    WHERE c.pool = in_pool AND c.name = in_name FOR UPDATE;
    IF NOT FOUND THEN
        RAISE EXCEPTION 'there is no schedule %', in_name USING ERRCODE = 'P0002';
    END IF;
    PERFORM sched.require_owner(caller, holder, 'the schedule ' || in_name);
END
$$;

CREATE OR REPLACE FUNCTION sched.gate_share(
    in_pool int4, in_token uuid, in_job_id int8, in_role text, in_shared bool)
RETURNS void LANGUAGE plpgsql SECURITY DEFINER SET search_path = pg_catalog, pg_temp AS $$
BEGIN
    PERFORM sched.authorize(in_pool, in_token, in_job_id);
    PERFORM sched.require(sched.owner_of(in_pool, in_job_id) IS DISTINCT FROM in_role,
                          'the owner can always read a job');
    IF in_shared THEN
        PERFORM sched.require_role(in_role);
        INSERT INTO sched.job_reader (pool, job_id, role_name, role_id)
        VALUES (in_pool, in_job_id, in_role, sched.role_id(in_role))
        ON CONFLICT (pool, job_id, role_name) DO UPDATE SET role_id = EXCLUDED.role_id;
        INSERT INTO sched.output_reader (job_id, pool, role_name, role_id)
        VALUES (in_job_id, in_pool, in_role, sched.role_id(in_role))
        ON CONFLICT (job_id, pool, role_name) DO UPDATE SET role_id = EXCLUDED.role_id;
    ELSE
        DELETE FROM sched.job_reader r
        WHERE r.pool = in_pool AND r.job_id = in_job_id AND r.role_name = in_role;
        DELETE FROM sched.output_reader r
        WHERE r.job_id = in_job_id AND r.pool = in_pool AND r.role_name = in_role;
    END IF;
END
$$;
