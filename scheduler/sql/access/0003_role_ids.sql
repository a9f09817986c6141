-- Stores an id beside each name of a role, and covers the tables of 0005_liveness.sql.
--
--   A4  A stored name means a role only while that role has the stored id. A new role with the name
--       of a dropped or renamed one therefore inherits nothing.

-- The low half is the role's oid, or 0 if there is no such role. The high half is the schema's oid.
CREATE OR REPLACE FUNCTION sched.role_id(in_role text)
RETURNS int8 LANGUAGE plpgsql STABLE SET search_path = pg_catalog, pg_temp AS $$
BEGIN
    RETURN (to_regnamespace('sched')::oid::int8 << 32)
        | coalesce(to_regrole(quote_ident(in_role))::oid::int8, 0);
END
$$;

-- in_role, unless the name now means another role than in_id, or none. A restore from pg_dump gives
-- all objects new oids. The id then has another high half, and the name alone counts.
CREATE OR REPLACE FUNCTION sched.same_role(in_role text, in_id int8)
RETURNS text LANGUAGE plpgsql STABLE SET search_path = pg_catalog, pg_temp AS $$
DECLARE
    current_id int8 := sched.role_id(in_role);
BEGIN
    RETURN CASE WHEN in_id IS NULL OR in_id = current_id OR in_id >> 32 <> current_id >> 32
                THEN in_role END;
END
$$;

-- The id of sched.job.owner. It has its own table so that this migration rewrites no job.
CREATE TABLE IF NOT EXISTS sched.job_owner (
    pool      int4 NOT NULL,
    job_id    int8 NOT NULL,
    role_name text NOT NULL,
    role_id   int8,
    PRIMARY KEY (pool, job_id),
    FOREIGN KEY (pool, job_id) REFERENCES sched.job ON DELETE CASCADE
);

ALTER TABLE sched.job_reader ADD COLUMN IF NOT EXISTS role_id int8;
ALTER TABLE sched.output_reader ADD COLUMN IF NOT EXISTS role_id int8;
ALTER TABLE sched.cron ADD COLUMN IF NOT EXISTS owner_id int8;
ALTER TABLE sched.service_version ADD COLUMN IF NOT EXISTS owner_id int8;
-- had_login tells a user who is locked out from a group role.
ALTER TABLE sched.unix_user ADD COLUMN IF NOT EXISTS role_id int8,
                            ADD COLUMN IF NOT EXISTS had_login bool NOT NULL DEFAULT false;

-- S4: with this key, sched.share would lock the row that orders a job's output.
ALTER TABLE sched.output_reader DROP CONSTRAINT IF EXISTS output_reader_job_id_pool_fkey;

-- NULL if the job has no owner, or if the owner's name now means another role or none.
CREATE OR REPLACE FUNCTION sched.owner_of(in_pool int4, in_job_id int8)
RETURNS text LANGUAGE plpgsql STABLE SET search_path = pg_catalog, pg_temp AS $$
BEGIN
    RETURN (SELECT sched.same_role(j.owner, o.role_id) FROM sched.job j
            LEFT JOIN sched.job_owner o
                ON o.pool = in_pool AND o.job_id = in_job_id AND o.role_name = j.owner
            WHERE j.pool = in_pool AND j.job_id = in_job_id);
END
$$;

CREATE OR REPLACE FUNCTION sched.may_read(in_pool int4, in_job_id int8)
RETURNS bool LANGUAGE plpgsql STABLE SET search_path = pg_catalog, pg_temp AS $$
BEGIN
    RETURN sched.acts_for(current_user, sched.owner_of(in_pool, in_job_id))
        OR EXISTS (SELECT 1 FROM sched.job_reader r WHERE r.pool = in_pool AND r.job_id = in_job_id
                   AND sched.acts_for(current_user, sched.same_role(r.role_name, r.role_id)));
END
$$;

CREATE OR REPLACE FUNCTION sched.may_read_output(in_job_id int8, in_pool int4)
RETURNS bool LANGUAGE plpgsql STABLE SET search_path = pg_catalog, pg_temp AS $$
BEGIN
    RETURN EXISTS (SELECT 1 FROM sched.output_reader r
                   WHERE r.job_id = in_job_id AND r.pool = in_pool
                     AND sched.acts_for(current_user, sched.same_role(r.role_name, r.role_id)));
END
$$;

DROP POLICY IF EXISTS readers ON sched.cron;
CREATE POLICY readers ON sched.cron FOR SELECT
    USING (sched.acts_for(current_user, sched.same_role(spec ->> 'user', owner_id)));
DROP POLICY IF EXISTS readers ON sched.service_version;
CREATE POLICY readers ON sched.service_version FOR SELECT
    USING (sched.acts_for(current_user, sched.same_role(spec ->> 'user', owner_id)));

CREATE OR REPLACE FUNCTION sched.stamp_job_owner()
RETURNS trigger LANGUAGE plpgsql SET search_path = pg_catalog, pg_temp AS $$
BEGIN
    INSERT INTO sched.job_owner (pool, job_id, role_name, role_id)
    VALUES (NEW.pool, NEW.job_id, NEW.owner, sched.role_id(NEW.owner))
    ON CONFLICT (pool, job_id)
    DO UPDATE SET role_name = EXCLUDED.role_name, role_id = EXCLUDED.role_id;
    RETURN NULL;
END
$$;
CREATE OR REPLACE TRIGGER stamp_job_owner AFTER INSERT ON sched.job
    FOR EACH ROW EXECUTE FUNCTION sched.stamp_job_owner();

CREATE OR REPLACE FUNCTION sched.stamp_schedule_owner()
RETURNS trigger LANGUAGE plpgsql SET search_path = pg_catalog, pg_temp AS $$
BEGIN
    NEW.owner_id := sched.role_id(NEW.spec ->> 'user');
    RETURN NEW;
END
$$;
CREATE OR REPLACE TRIGGER stamp_schedule_owner BEFORE INSERT ON sched.cron
    FOR EACH ROW EXECUTE FUNCTION sched.stamp_schedule_owner();

-- An update keeps the service's owner, also if an administrator makes it.
CREATE OR REPLACE FUNCTION sched.stamp_version_owner()
RETURNS trigger LANGUAGE plpgsql SET search_path = pg_catalog, pg_temp AS $$
BEGIN
    UPDATE sched.service_version v SET owner_id = coalesce(
        (SELECT p.owner_id FROM sched.service_version p
         WHERE p.pool = NEW.pool AND p.name = NEW.name AND p.version = NEW.replaces),
        sched.role_id(NEW.spec ->> 'user'))
    WHERE v.pool = NEW.pool AND v.name = NEW.name AND v.version = NEW.version;
    RETURN NULL;
END
$$;
CREATE OR REPLACE TRIGGER stamp_version_owner AFTER INSERT ON sched.service_version
    FOR EACH ROW EXECUTE FUNCTION sched.stamp_version_owner();

-- The job of a schedule or a replica belongs to the role that created the schedule or the service.
CREATE OR REPLACE FUNCTION sched.pass_schedule_owner()
RETURNS trigger LANGUAGE plpgsql SET search_path = pg_catalog, pg_temp AS $$
BEGIN
    UPDATE sched.job_owner o SET role_id = NEW.owner_id
    WHERE o.pool = NEW.pool AND o.job_id = NEW.last_job_id;
    RETURN NULL;
END
$$;
CREATE OR REPLACE TRIGGER pass_schedule_owner AFTER UPDATE OF last_job_id ON sched.cron
    FOR EACH ROW EXECUTE FUNCTION sched.pass_schedule_owner();

CREATE OR REPLACE FUNCTION sched.pass_service_owner()
RETURNS trigger LANGUAGE plpgsql SET search_path = pg_catalog, pg_temp AS $$
BEGIN
    UPDATE sched.job_owner o SET role_id = (
        SELECT v.owner_id FROM sched.service_version v
        WHERE v.pool = NEW.pool AND v.name = NEW.name AND v.version = NEW.version)
    WHERE o.pool = NEW.pool AND o.job_id = NEW.job_id;
    RETURN NULL;
END
$$;
CREATE OR REPLACE TRIGGER pass_service_owner AFTER INSERT ON sched.replica
    FOR EACH ROW EXECUTE FUNCTION sched.pass_service_owner();

-- Existing rows get the roles that have their names now.
INSERT INTO sched.job_owner (pool, job_id, role_name, role_id)
SELECT j.pool, j.job_id, j.owner, sched.role_id(j.owner) FROM sched.job j WHERE j.owner IS NOT NULL
ON CONFLICT DO NOTHING;
UPDATE sched.job_reader SET role_id = sched.role_id(role_name) WHERE role_id IS NULL;
UPDATE sched.output_reader SET role_id = sched.role_id(role_name) WHERE role_id IS NULL;
UPDATE sched.cron SET owner_id = sched.role_id(spec ->> 'user') WHERE owner_id IS NULL;
UPDATE sched.service_version SET owner_id = sched.role_id(spec ->> 'user') WHERE owner_id IS NULL;
UPDATE sched.unix_user u SET role_id = sched.role_id(u.role_name), had_login = EXISTS (
    SELECT 1 FROM pg_roles r WHERE r.rolname::text = u.role_name AND r.rolcanlogin)
WHERE u.role_id IS NULL;

-- A2. Every role may read these.
ALTER TABLE sched.job_owner ENABLE ROW LEVEL SECURITY;
DROP POLICY IF EXISTS readers ON sched.job_owner;
CREATE POLICY readers ON sched.job_owner FOR SELECT USING (true);
ALTER TABLE sched.request ENABLE ROW LEVEL SECURITY;
DROP POLICY IF EXISTS readers ON sched.request;
CREATE POLICY readers ON sched.request FOR SELECT USING (true);
ALTER TABLE sched.lease ENABLE ROW LEVEL SECURITY;
DROP POLICY IF EXISTS readers ON sched.lease;
CREATE POLICY readers ON sched.lease FOR SELECT USING (true);
GRANT SELECT ON sched.job_owner, sched.request, sched.lease TO PUBLIC;

-- sched.require_own_job replaces it.
DROP FUNCTION IF EXISTS sched.lock_own_job(int4, uuid, int8);

-- As in 0002_policies.sql.
SET LOCAL check_function_bodies = off;
