-- A4 for the quotas of jobs. They follow their role through a rename, and end with it.

-- NULL for a quota whose role did not exist when it was set. The name alone then counts.
ALTER TABLE sched.quota ADD COLUMN IF NOT EXISTS role_id int8;
UPDATE sched.quota SET role_id = sched.role_id(user_name)
WHERE role_id IS NULL AND to_regrole(quote_ident(user_name)) IS NOT NULL;
CREATE INDEX IF NOT EXISTS quota_by_role ON sched.quota (pool, role_id);

CREATE OR REPLACE FUNCTION sched.stamp_quota_role()
RETURNS trigger LANGUAGE plpgsql SET search_path = pg_catalog, pg_temp AS $$
BEGIN
    IF to_regrole(quote_ident(NEW.user_name)) IS NOT NULL THEN
        NEW.role_id := sched.role_id(NEW.user_name);
    END IF;
    RETURN NEW;
END
$$;
CREATE OR REPLACE TRIGGER stamp_quota_role BEFORE INSERT ON sched.quota
    FOR EACH ROW EXECUTE FUNCTION sched.stamp_quota_role();

-- The present name of a stored role. NULL: it was dropped.
CREATE OR REPLACE FUNCTION sched.present_name(in_role text, in_id int8)
RETURNS text LANGUAGE plpgsql STABLE SET search_path = pg_catalog, pg_temp AS $$
BEGIN
    RETURN coalesce(sched.same_role(in_role, in_id), (
        SELECT r.rolname::text FROM pg_roles r WHERE r.oid::int8 = in_id & 4294967295));
END
$$;

CREATE OR REPLACE VIEW sched.quotas AS
WITH present AS (
    SELECT * FROM (SELECT x.*, sched.present_name(x.user_name, x.role_id) AS role_name
                   FROM sched.quota x) y
    WHERE y.role_name IS NOT NULL)
SELECT q.pool, q.role_name, 'cpus' AS quota, q.cpus AS limit_value,
       coalesce((SELECT a.cpus FROM sched.account a
                 WHERE a.pool = q.pool AND a.user_name = q.role_name), 0) AS used
FROM present q
UNION ALL
SELECT q.pool, q.role_name, 'waiting_jobs', q.waiting_jobs,
       (SELECT count(*) FROM sched.job j
        WHERE j.pool = q.pool AND j.user_name = q.role_name AND j.state = 'pending')
FROM present q
UNION ALL
SELECT q.pool, q.role_name, 'priority', q.priority,
       (SELECT max(j.priority)::int8 FROM sched.job j
        WHERE j.pool = q.pool AND j.user_name = q.role_name AND j.state = 'pending')
FROM present q;

-- See 0005_liveness.sql.
SET LOCAL check_function_bodies = off;
