-- What a worker needs to run a task for its owner.
--
-- Each definition has its own REVOKE, because an installer creates a missing procedure by itself.

-- True if NOLOGIN has locked a role out. A group role, which could not log in when it got its Unix
-- user nor at any start of a task since, still runs the jobs that its members submit.
CREATE OR REPLACE FUNCTION sched.is_locked_out(in_role text) RETURNS bool LANGUAGE plpgsql AS $$
BEGIN
    RETURN EXISTS (SELECT 1 FROM pg_roles r WHERE r.rolname::text = in_role AND NOT r.rolcanlogin)
        AND NOT EXISTS (SELECT 1 FROM sched.unix_user u
                        WHERE u.role_name = in_role AND NOT u.had_login);
END
$$;
REVOKE EXECUTE ON FUNCTION sched.is_locked_out FROM PUBLIC;

CREATE OR REPLACE FUNCTION sched.require_login(in_role text) RETURNS void LANGUAGE plpgsql AS $$
BEGIN
    IF sched.is_locked_out(in_role) THEN
        RAISE EXCEPTION 'the role % is locked out, because it may not log in', in_role
            USING ERRCODE = '42501', HINT = format('ALTER ROLE %I LOGIN lets its tasks start', in_role);
    END IF;
END
$$;
REVOKE EXECUTE ON FUNCTION sched.require_login FROM PUBLIC;

-- unix_user is NULL if the owner has none. sandbox is NULL unless a rule requires the sandbox for
-- the owner, and then has the grants that it allows. 42501: the owner is locked out.
CREATE OR REPLACE FUNCTION sched.task_terms(in_pool int4, in_job_id int8)
RETURNS TABLE (role_name text, role_exists bool, is_administrator bool, unix_user text, sandbox text)
LANGUAGE plpgsql SECURITY DEFINER SET search_path = pg_catalog, pg_temp AS $$
BEGIN
    SELECT j.owner INTO role_name FROM sched.job j WHERE j.pool = in_pool AND j.job_id = in_job_id;
    IF role_name IS NULL THEN
        RAISE EXCEPTION 'job % has no owner', in_job_id USING ERRCODE = 'P0002';
    END IF;
    role_exists := to_regrole(quote_ident(sched.owner_of(in_pool, in_job_id))) IS NOT NULL;
    is_administrator := role_exists AND sched.acts_for(role_name, current_user);
    SELECT u.unix_user INTO unix_user FROM sched.unix_user u
    WHERE u.role_name = task_terms.role_name AND role_exists
      AND sched.same_role(u.role_name, u.role_id) IS NOT NULL;
    SELECT s.grants::text INTO sandbox FROM sched.sandbox_role s
    WHERE s.role_name = task_terms.role_name AND sched.same_role(s.role_name, s.role_id) IS NOT NULL;
    IF sandbox IS NULL AND unix_user IS NULL AND NOT is_administrator THEN
        SELECT s.grants::text INTO sandbox FROM sched.sandbox_role s WHERE s.role_name = 'public';
    END IF;
    PERFORM sched.require_login(role_name)
    WHERE unix_user IS NOT NULL OR is_administrator OR sandbox IS NOT NULL
       OR EXISTS (SELECT 1 FROM sched.pool p WHERE p.pool = in_pool AND p.sandbox IS NOT NULL);
    RETURN NEXT;
END
$$;
REVOKE EXECUTE ON FUNCTION sched.task_terms FROM PUBLIC;

-- As sched.task_terms, for a worker without a sandbox. 42501 also if the owner needs one.
CREATE OR REPLACE FUNCTION sched.task_owner(in_pool int4, in_job_id int8)
RETURNS TABLE (role_name text, role_exists bool, is_administrator bool, unix_user text)
LANGUAGE plpgsql SECURITY DEFINER SET search_path = pg_catalog, pg_temp AS $$
DECLARE
    bounds text;
BEGIN
    SELECT * INTO role_name, role_exists, is_administrator, unix_user, bounds
    FROM sched.task_terms(in_pool, in_job_id);
    IF bounds IS NOT NULL THEN
        RAISE EXCEPTION 'the tasks of % need a sandbox, which this worker lacks', role_name
            USING ERRCODE = '42501', HINT = 'upgrade the worker';
    END IF;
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
    INSERT INTO sched.output_reader (job_id, pool, role_name, role_id)
    VALUES (in_job_id, in_pool, in_role, (
        SELECT o.role_id FROM sched.job_owner o
        WHERE o.pool = in_pool AND o.job_id = in_job_id AND o.role_name = in_role))
    ON CONFLICT DO NOTHING;
END
$$;
REVOKE EXECUTE ON FUNCTION sched.add_output_reader FROM PUBLIC;

-- Creates or renews the login of one owner's tasks on one worker, and returns its name. The login
-- acts as the owner, and expires after 15 minutes. in_verifier is its password's SCRAM verifier.
--
-- NULL: sched.gets_login is false for the owner.
CREATE OR REPLACE FUNCTION sched.open_login(
    in_pool int4, in_worker_id int4, in_job_id int8, in_verifier text)
RETURNS text LANGUAGE plpgsql SECURITY DEFINER SET search_path = pg_catalog, pg_temp AS $$
DECLARE
    holder text;
BEGIN
    PERFORM sched.check_verifier(in_verifier);
    SELECT j.owner INTO holder FROM sched.job j WHERE j.pool = in_pool AND j.job_id = in_job_id
        AND EXISTS (SELECT 1 FROM sched.running r WHERE r.pool = in_pool AND r.job_id = in_job_id
                    AND r.worker_id = in_worker_id);
    IF holder IS NULL THEN
        RAISE EXCEPTION 'job % does not run on worker %', in_job_id, in_worker_id
            USING ERRCODE = 'P0002';
    END IF;
    PERFORM sched.require_role(holder);
    IF sched.owner_of(in_pool, in_job_id) IS NULL THEN
        RAISE EXCEPTION 'the role % no longer exists', holder USING ERRCODE = 'P0002';
    END IF;
    RETURN sched.issue_login(in_pool, in_worker_id, holder, in_verifier);
END
$$;
REVOKE EXECUTE ON FUNCTION sched.open_login FROM PUBLIC;

CREATE OR REPLACE FUNCTION sched.check_verifier(in_verifier text) RETURNS void LANGUAGE plpgsql AS $$
BEGIN
    PERFORM sched.require(in_verifier ~ '^SCRAM-SHA-256[$][A-Za-z0-9+/=:$]{1,200}$',
        'a login needs a SCRAM-SHA-256 verifier');
END
$$;
REVOKE EXECUTE ON FUNCTION sched.check_verifier FROM PUBLIC;

CREATE OR REPLACE FUNCTION sched.duty_owner(in_pool int4, in_job_id int8, in_service text)
RETURNS text LANGUAGE plpgsql AS $$
BEGIN
    RETURN coalesce(CASE WHEN in_service IS NULL THEN sched.owner_of(in_pool, in_job_id) ELSE (
        SELECT sched.same_role(v.spec ->> 'user', v.owner_id) FROM sched.service_version v
        WHERE v.pool = in_pool AND v.name = in_service ORDER BY v.version DESC LIMIT 1) END, '');
END
$$;
REVOKE EXECUTE ON FUNCTION sched.duty_owner FROM PUBLIC;

-- As sched.open_login, for a role that has one of sched.duties.
CREATE OR REPLACE FUNCTION sched.open_duty_login(
    in_pool int4, in_worker_id int4, in_role text, in_verifier text)
RETURNS text LANGUAGE plpgsql SECURITY DEFINER SET search_path = pg_catalog, pg_temp AS $$
BEGIN
    PERFORM sched.check_verifier(in_verifier);
    PERFORM 1 FROM sched.duties(in_pool) d WHERE d.owner = in_role AND in_role <> '';
    IF NOT FOUND THEN
        RAISE EXCEPTION 'the owner no longer exists, or has no duty' USING ERRCODE = 'P0002';
    END IF;
    RETURN sched.issue_login(in_pool, in_worker_id, in_role, in_verifier);
END
$$;
REVOKE EXECUTE ON FUNCTION sched.open_duty_login FROM PUBLIC;

-- The login stands in for its owner, so it reads the past with the rights that the owner had.
CREATE OR REPLACE FUNCTION sched.issue_login(
    in_pool int4, in_worker_id int4, in_role text, in_verifier text)
RETURNS text LANGUAGE plpgsql SET dbos_rights.undated = on AS $$
DECLARE
    holder text := in_role;
    login  text;
BEGIN
    PERFORM sched.require_login(holder);
    UPDATE sched.unix_user u SET had_login = true WHERE u.role_name = holder AND NOT u.had_login
        AND EXISTS (SELECT 1 FROM pg_roles r WHERE r.rolname::text = holder AND r.rolcanlogin);
    IF NOT sched.gets_login(holder) THEN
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
    BEGIN
        EXECUTE format('ALTER ROLE %I QUOTA OF %I', login, holder);
    EXCEPTION WHEN syntax_error OR SQLSTATE '55000' THEN
        NULL;  -- PostgreSQL has no quotas, and neither has a cluster before protocol version 14.
    END;
    EXECUTE format('ALTER ROLE %I LOGIN VALID UNTIL %L PASSWORD %L', login,
        to_char((clock_timestamp() + interval '15 minutes') AT TIME ZONE 'UTC',
                'YYYY-MM-DD HH24:MI:SS"+00"'), in_verifier);
    RETURN login;
END
$$;
REVOKE EXECUTE ON FUNCTION sched.issue_login FROM PUBLIC;

-- Disables the logins of owners that are locked out or gone, and enables those of all others. It
-- ends the sessions of the logins that an earlier call has disabled. True: call it again.
CREATE OR REPLACE FUNCTION sched.align_logins()
RETURNS bool LANGUAGE plpgsql SECURITY DEFINER SET search_path = pg_catalog, pg_temp AS $$
DECLARE
    login   record;
    changed bool := false;
BEGIN
    FOR login IN SELECT r.rolname::text AS name, r.rolcanlogin AS is_enabled, EXISTS (
                     SELECT 1 FROM pg_auth_members m JOIN pg_roles o ON o.oid = m.roleid
                     WHERE m.member = r.oid
                       AND (o.rolcanlogin OR NOT sched.is_locked_out(o.rolname::text))) AS is_allowed
                 FROM pg_roles r
                 WHERE r.rolname::text ~ '^dbos_task_[0-9a-f]{32}$' AND r.rolvaliduntil >= now()
    LOOP
        IF login.is_enabled <> login.is_allowed THEN
            EXECUTE format('ALTER ROLE %I %s', login.name,
                           CASE WHEN login.is_allowed THEN 'LOGIN' ELSE 'NOLOGIN' END);
            changed := true;
        ELSIF NOT login.is_enabled THEN
            PERFORM pg_terminate_backend(a.pid) FROM pg_stat_activity a
            WHERE a.usename::text = login.name;
        END IF;
    END LOOP;
    RETURN changed;
END
$$;
REVOKE EXECUTE ON FUNCTION sched.align_logins FROM PUBLIC;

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
