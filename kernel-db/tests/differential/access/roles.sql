-- Roles, their attributes and memberships.
CREATE ROLE r_boss SUPERUSER;
SET SESSION AUTHORIZATION r_boss;
CREATE USER r_ann PASSWORD 'secret' VALID UNTIL '2040-01-02 03:04:05+00';
CREATE ROLE r_team NOINHERIT CREATEDB ROLE r_ann;
CREATE ROLE "R_Odd name" WITH LOGIN NOSUPERUSER NOREPLICATION CONNECTION LIMIT -1 IN ROLE r_team;
CREATE ROLE r_manager CREATEROLE;
CREATE ROLE r_top ADMIN r_ann;
CREATE ROLE r_ann;
CREATE ROLE pg_mine;
CREATE ROLE r_twice LOGIN NOLOGIN;
CREATE ROLE r_time VALID UNTIL 'soon';
CREATE ROLE r_lost IN ROLE r_nobody;
CREATE ROLE x_limited CONNECTION LIMIT 3;
ALTER ROLE x_limited CONNECTION LIMIT -2;
SELECT rolconnlimit FROM pg_roles WHERE rolname = 'x_limited';
DROP ROLE x_limited;
SELECT rolname, rolsuper, rolinherit, rolcreaterole, rolcreatedb, rolcanlogin, rolbypassrls, rolpassword, rolvaliduntil, rolconfig FROM pg_roles WHERE rolname ILIKE 'r\_%';
SELECT usename, usesuper, valuntil FROM pg_user WHERE usename ILIKE 'r\_%';
SELECT roleid::regrole::text, member::regrole::text, admin_option FROM pg_auth_members WHERE member::regrole::text ILIKE '%r\_%' AND member::regrole::text NOT LIKE 'pg%';
SELECT groname, cardinality(grolist) FROM pg_group WHERE groname LIKE 'r\_%';
SELECT pg_get_userbyid('r_ann'::regrole), to_regrole('r_nobody');
ALTER ROLE r_ann SET work_mem = '8MB';
ALTER ROLE r_ann SET search_path TO a, "B";
SELECT unnest(rolconfig) FROM pg_roles WHERE rolname = 'r_ann';
ALTER ROLE r_ann RESET ALL;
ALTER ROLE r_ann SET nonsense = 1;
ALTER ROLE r_nobody LOGIN;
ALTER ROLE pg_monitor LOGIN;
ALTER ROLE "R_Odd name" RENAME TO r_odd;
ALTER ROLE r_odd RENAME TO r_ann;
ALTER ROLE r_boss RENAME TO r_chief;

-- Memberships.
GRANT r_top TO r_team;
GRANT r_team TO r_top;
GRANT r_top TO r_top;
GRANT r_top TO r_team;
GRANT r_nobody TO r_team;
GRANT r_top TO PUBLIC;
SELECT pg_has_role('r_odd', 'r_top', 'member'), pg_has_role('r_odd', 'r_top', 'usage'), pg_has_role('r_odd', 'r_team', 'usage'), pg_has_role('r_ann', 'r_top', 'member with admin option'), pg_has_role('r_odd', 'r_top', 'member with admin option');
SELECT pg_has_role('r_nobody', 'member');

-- SET ROLE and SET SESSION AUTHORIZATION.
SET SESSION AUTHORIZATION r_odd;
SELECT current_user, session_user, current_setting('is_superuser'), current_setting('role');
SET ROLE r_top;
SELECT current_user, session_user, current_role, current_setting('role');
RESET ALL;
SELECT current_user, session_user;
SET ROLE r_boss;
SET ROLE r_nobody;
SELECT set_config('role', 'r_boss', false);
SELECT set_config('role', 'r_team', false);
SELECT current_user;
SET ROLE NONE;
BEGIN;
SET LOCAL ROLE r_team;
SELECT current_user;
COMMIT;
SELECT current_user;
BEGIN;
SET role = 'r_team';
ROLLBACK;
SELECT current_user;
SET ROLE r_team;
SET SESSION AUTHORIZATION r_ann;
SELECT current_user, session_user;

-- What a role may do to roles.
GRANT r_top TO r_odd;
REVOKE r_top FROM r_odd;
GRANT r_team TO r_manager;
ALTER ROLE r_ann PASSWORD 'other';
ALTER ROLE r_ann PASSWORD 'other' VALID UNTIL 'infinity';
ALTER ROLE r_odd PASSWORD 'other';
ALTER ROLE r_ann SET work_mem = '1MB';
ALTER ROLE r_odd SET work_mem = '1MB';
CREATE ROLE r_new;
CREATE DATABASE r_db;
SET ROLE r_team;
CREATE DATABASE r_db OWNER r_manager;
CREATE DATABASE r_db;
SELECT pg_get_userbyid(datdba), datacl FROM pg_database WHERE datname = 'r_db';
REVOKE CONNECT ON DATABASE r_db FROM PUBLIC;
SELECT datacl, has_database_privilege('r_manager', oid, 'connect'), has_database_privilege('r_manager', oid, 'temp') FROM pg_database WHERE datname = 'r_db';
SET SESSION AUTHORIZATION r_manager;
DROP DATABASE r_db;
ALTER DATABASE r_db SET work_mem = '1MB';
CREATE ROLE r_new CREATEDB;
CREATE ROLE r_newer BYPASSRLS;
ALTER ROLE r_new SUPERUSER;
ALTER ROLE r_boss PASSWORD 'mine';
ALTER ROLE r_boss SET work_mem = '1MB';
ALTER ROLE r_boss RENAME TO r_chief;
GRANT r_boss TO r_manager;
CREATE ROLE r_sneak IN ROLE r_boss;
GRANT r_team TO r_new WITH ADMIN OPTION;
REVOKE ADMIN OPTION FOR r_team FROM r_new;
SELECT admin_option FROM pg_auth_members WHERE member = 'r_new'::regrole;
DROP ROLE r_boss;
DROP ROLE r_manager;
DROP ROLE r_team;
DROP ROLE IF EXISTS r_nobody, r_new;

-- Functions that change the role.
SET SESSION AUTHORIZATION r_boss;
DROP DATABASE r_db;
CREATE SCHEMA r;
GRANT USAGE ON SCHEMA r TO PUBLIC;
CREATE TABLE r.secret (k int PRIMARY KEY);
GRANT SELECT ON r.secret TO r_team;
CREATE FUNCTION r.switch(name text) RETURNS text LANGUAGE plpgsql AS $$
BEGIN
    PERFORM set_config('role', name, true);
    RETURN current_user || (SELECT count(*) FROM r.secret);
END $$;
CREATE FUNCTION r.raised(name text) RETURNS text LANGUAGE sql SECURITY DEFINER AS 'SELECT r.switch(name)';
SELECT r.switch('r_team');
SELECT r.switch('r_manager');
SELECT r.raised('r_team');
SELECT current_user;
DROP ROLE r_top;
SELECT count(*) FROM pg_auth_members WHERE member = 'r_ann'::regrole;

-- PL/pgSQL takes GRANT, REVOKE and REASSIGN OWNED without EXECUTE.
RESET ROLE;
CREATE ROLE pl_group;
CREATE ROLE pl_member;
DO $$ BEGIN GRANT pl_group TO pl_member; REASSIGN OWNED BY pl_member TO pl_group; END $$;
SELECT pg_has_role('pl_member', 'pl_group', 'MEMBER');
DO $$ BEGIN REVOKE pl_group FROM pl_member; END $$;
SELECT pg_has_role('pl_member', 'pl_group', 'MEMBER');
DROP ROLE pl_group, pl_member;
