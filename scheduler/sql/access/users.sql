-- Procedures that run with their caller's privileges.

-- Replaces the hook of sched.require_job, so that no report shows a part of a job.
CREATE OR REPLACE FUNCTION sched.require_readable(in_pool int4, in_job_id int8)
RETURNS void LANGUAGE plpgsql AS $$
BEGIN
    PERFORM 1 FROM sched.step s WHERE s.pool = in_pool AND s.job_id = in_job_id AND s.step = 0;
    IF NOT FOUND THEN
        RAISE EXCEPTION 'permission denied: job % belongs to %', in_job_id,
            coalesce(sched.owner_of(in_pool, in_job_id), 'the administrators')
            USING ERRCODE = '42501', HINT = 'its owner can share it with dbos job share';
    END IF;
END
$$;

CREATE OR REPLACE FUNCTION sched.require_role(in_role text) RETURNS void LANGUAGE plpgsql AS $$
BEGIN
    IF to_regrole(quote_ident(in_role)) IS NULL THEN
        RAISE EXCEPTION 'there is no role %', in_role USING ERRCODE = 'P0002';
    END IF;
END
$$;

-- Sets the Unix user of a role's jobs. NULL removes it. Only administrators can write the table.
CREATE OR REPLACE FUNCTION sched.set_unix_user(in_role text, in_unix_user text)
RETURNS void LANGUAGE plpgsql AS $$
BEGIN
    IF in_unix_user IS NULL THEN
        DELETE FROM sched.unix_user u WHERE u.role_name = in_role;
        IF NOT FOUND THEN
            RAISE EXCEPTION 'the role % has no Unix user', in_role USING ERRCODE = 'P0002';
        END IF;
        RETURN;
    END IF;
    PERFORM sched.require_role(in_role);
    PERFORM sched.require(in_unix_user ~ '^[^\s:/]{1,255}$',
        'the name of a Unix user has 1 to 255 characters, and no space, colon or slash');
    INSERT INTO sched.unix_user AS u (role_name, unix_user, role_id, had_login)
    VALUES (in_role, in_unix_user, sched.role_id(in_role),
            (SELECT r.rolcanlogin FROM pg_roles r WHERE r.rolname::text = in_role))
    ON CONFLICT (role_name) DO UPDATE SET unix_user = EXCLUDED.unix_user, role_id = EXCLUDED.role_id,
        had_login = EXCLUDED.had_login OR (u.had_login AND u.role_id = EXCLUDED.role_id) IS TRUE;
END
$$;

-- Requires the sandbox for a role, or for `public`. NULL removes the rule.
CREATE OR REPLACE FUNCTION sched.set_role_sandbox(in_role text, in_grants jsonb)
RETURNS void LANGUAGE plpgsql AS $$
DECLARE
    checked jsonb := sched.check_rule(in_grants);
BEGIN
    DELETE FROM sched.sandbox_role s WHERE s.role_name = in_role;
    IF checked IS NOT NULL THEN
        PERFORM sched.require_role(in_role) WHERE in_role <> 'public';
        INSERT INTO sched.sandbox_role (role_name, role_id, grants)
        VALUES (in_role, sched.role_id(in_role), checked);
    END IF;
END
$$;

CREATE OR REPLACE FUNCTION sched.share(in_pool int4, in_job_id int8, in_role text)
RETURNS void LANGUAGE plpgsql AS $$
BEGIN
    PERFORM sched.gate_share(in_pool, sched.prove_caller(in_pool), in_job_id, in_role, true);
END
$$;

CREATE OR REPLACE FUNCTION sched.unshare(in_pool int4, in_job_id int8, in_role text)
RETURNS void LANGUAGE plpgsql AS $$
BEGIN
    PERFORM sched.gate_share(in_pool, sched.prove_caller(in_pool), in_job_id, in_role, false);
END
$$;
