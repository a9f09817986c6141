-- A4: a row of sched.quota has the name that its role had when the row was written. These replace
-- the procedures of the same names in jobs/quotas.sql.

CREATE OR REPLACE FUNCTION sched.quota_key(in_pool int4, in_user text)
RETURNS text LANGUAGE plpgsql STABLE AS $$
DECLARE
    id int8 := sched.role_id(in_user);
BEGIN
    RETURN coalesce(
        (SELECT q.user_name FROM sched.quota q WHERE q.pool = in_pool AND q.role_id = id LIMIT 1),
        (SELECT sched.same_role(q.user_name, q.role_id) FROM sched.quota q
         WHERE q.pool = in_pool AND q.user_name = in_user));
END
$$;

CREATE OR REPLACE FUNCTION sched.align_quotas(in_pool int4) RETURNS void LANGUAGE plpgsql AS $$
DECLARE
    stale jsonb;
BEGIN
    -- All go before any returns, because two roles may have exchanged their names.
    WITH gone AS (
        DELETE FROM sched.quota q
        WHERE q.pool = in_pool AND sched.same_role(q.user_name, q.role_id) IS NULL
        RETURNING sched.present_name(q.user_name, q.role_id) AS name, q.cpus, q.waiting_jobs, q.priority)
    SELECT jsonb_agg(to_jsonb(g)) INTO stale FROM gone g WHERE g.name IS NOT NULL;
    INSERT INTO sched.quota (pool, user_name, cpus, waiting_jobs, priority)
    SELECT in_pool, s.name, s.cpus, s.waiting_jobs, s.priority
    FROM jsonb_to_recordset(stale) AS s (name text, cpus int8, waiting_jobs int8, priority int8)
    ON CONFLICT DO NOTHING;
END
$$;
