-- What a worker needs to run a task for its owner.
--
-- Each definition has its own REVOKE, because an installer creates a missing procedure by itself.

-- unix_user is NULL if the owner has none.
CREATE OR REPLACE FUNCTION sched.task_owner(in_pool int4, in_job_id int8)
RETURNS TABLE (role_name text, role_exists bool, is_administrator bool, unix_user text)
LANGUAGE plpgsql SECURITY DEFINER SET search_path = pg_catalog, pg_temp AS $$
BEGIN
    SELECT j.owner INTO role_name FROM sched.job j WHERE j.pool = in_pool AND j.job_id = in_job_id;
    IF role_name IS NULL THEN
        RAISE EXCEPTION 'job % has no owner', in_job_id USING ERRCODE = 'P0002';
    END IF;
    role_exists := to_regrole(quote_ident(role_name)) IS NOT NULL;
    is_administrator := sched.acts_for(role_name, current_user);
    SELECT u.unix_user INTO unix_user FROM sched.unix_user u
    WHERE u.role_name = task_owner.role_name;
    RETURN NEXT;
END
$$;
REVOKE EXECUTE ON FUNCTION sched.task_owner FROM PUBLIC;

-- A worker calls this with the owner before it stores a task's first output.
CREATE OR REPLACE FUNCTION sched.add_output_reader(in_job_id int8, in_pool int4, in_role text)
RETURNS void LANGUAGE plpgsql SECURITY DEFINER SET search_path = pg_catalog, pg_temp AS $$
BEGIN
    PERFORM 1 FROM sched.job j WHERE j.pool = in_pool AND j.job_id = in_job_id AND j.owner = in_role;
    IF NOT FOUND THEN
        RAISE EXCEPTION 'role "%" does not own job %', in_role, in_job_id USING ERRCODE = '42501';
    END IF;
    INSERT INTO sched.output_size (job_id, pool) VALUES (in_job_id, in_pool) ON CONFLICT DO NOTHING;
    INSERT INTO sched.output_reader (job_id, pool, role_name) VALUES (in_job_id, in_pool, in_role)
    ON CONFLICT DO NOTHING;
END
$$;
REVOKE EXECUTE ON FUNCTION sched.add_output_reader FROM PUBLIC;

-- Creates or renews the login of one owner's tasks on one worker, and returns its name. The login
-- acts as the owner, and expires after 15 minutes. in_verifier is its password's SCRAM verifier.
--
-- NULL: the owner can become a superuser or manage roles. The worker knows the password, so such a
-- login would make every worker an administrator.
CREATE OR REPLACE FUNCTION sched.open_login(
    in_pool int4, in_worker_id int4, in_job_id int8, in_verifier text)
RETURNS text LANGUAGE plpgsql SECURITY DEFINER SET search_path = pg_catalog, pg_temp AS $$
DECLARE
    holder text;
    login  text;
BEGIN
    PERFORM sched.require(in_verifier ~ '^SCRAM-SHA-256[$][A-Za-z0-9+/=:$]{1,200}$',
        'a login needs a SCRAM-SHA-256 verifier');
    SELECT j.owner INTO holder FROM sched.job j WHERE j.pool = in_pool AND j.job_id = in_job_id
        AND EXISTS (SELECT 1 FROM sched.running r WHERE r.pool = in_pool AND r.job_id = in_job_id
                    AND r.worker_id = in_worker_id);
    IF holder IS NULL THEN
        RAISE EXCEPTION 'job % does not run on worker %', in_job_id, in_worker_id
            USING ERRCODE = 'P0002';
    END IF;
    PERFORM sched.require_role(holder);
    PERFORM 1 FROM pg_roles r
    WHERE (r.rolsuper OR r.rolcreaterole OR r.rolname = current_user OR r.rolname::text IN (
               'pg_execute_server_program', 'pg_read_server_files', 'pg_write_server_files'))
      AND pg_has_role(holder::name, r.oid, 'MEMBER');
    IF FOUND THEN
        RETURN NULL;
    END IF;
    -- The first half of the digits identifies the owner in provenance events, which outlive roles.
    login := 'dbos_task_' || left(encode(sha256(convert_to(holder, 'UTF8')), 'hex'), 16)
        || left(encode(sha256(convert_to(jsonb_build_array(current_database(),
        in_pool, in_worker_id, holder, to_regrole(quote_ident(holder))::oid::int8)::text,
        'UTF8')), 'hex'), 16);
    IF to_regrole(login) IS NULL THEN
        EXECUTE format('CREATE ROLE %I LOGIN IN ROLE %I', login, holder);
        BEGIN
            EXECUTE format('ALTER ROLE %I SET role = %L', login, holder);
        EXCEPTION WHEN insufficient_privilege THEN
            NULL;  -- PostgreSQL refuses it here. The login still inherits the owner's privileges.
        END;
    END IF;
    EXECUTE format('ALTER ROLE %I VALID UNTIL %L PASSWORD %L', login,
        to_char((clock_timestamp() + interval '15 minutes') AT TIME ZONE 'UTC',
                'YYYY-MM-DD HH24:MI:SS"+00"'), in_verifier);
    RETURN login;
END
$$;
REVOKE EXECUTE ON FUNCTION sched.open_login FROM PUBLIC;

-- Drops up to 32 expired logins. One that owns an object stays, but nobody can log in with it.
CREATE OR REPLACE FUNCTION sched.drop_expired_logins()
RETURNS void LANGUAGE plpgsql SECURITY DEFINER SET search_path = pg_catalog, pg_temp AS $$
DECLARE
    login text;
BEGIN
    FOR login IN SELECT r.rolname::text FROM pg_roles r
                 WHERE r.rolname::text ~ '^dbos_task_[0-9a-f]{32}$' AND r.rolvaliduntil < now()
                 ORDER BY r.rolvaliduntil DESC LIMIT 32
    LOOP
        BEGIN
            EXECUTE format('DROP ROLE IF EXISTS %I', login);
        EXCEPTION WHEN SQLSTATE '2BP01' THEN
            NULL;  -- Objects depend on the role.
        END;
    END LOOP;
END
$$;
REVOKE EXECUTE ON FUNCTION sched.drop_expired_logins FROM PUBLIC;
