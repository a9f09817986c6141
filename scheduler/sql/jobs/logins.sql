-- Which roles' tasks get a login of their own. access/workers.sql issues the logins.

-- False without the access rules, and for a role that can become a superuser or manage roles. A
-- worker knows a login's password, so such a login would make every worker an administrator.
CREATE OR REPLACE FUNCTION sched.gets_login(in_role text) RETURNS bool LANGUAGE plpgsql AS $$
BEGIN
    RETURN to_regclass('sched.job_owner') IS NOT NULL AND NOT EXISTS (
        SELECT 1 FROM pg_roles r
        WHERE (r.rolsuper OR r.rolcreaterole OR r.rolname = current_user OR r.rolname::text IN (
                   'pg_execute_server_program', 'pg_read_server_files', 'pg_write_server_files'))
          AND pg_has_role(in_role::name, r.oid, 'MEMBER'));
END
$$;
