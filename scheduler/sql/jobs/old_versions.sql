-- When a service runs an old version again: after a failed update, and for unfinished workflows.

-- Returns to the last healthy version if a replica of an update has failed three times. The caller
-- holds the pool's lock.
CREATE OR REPLACE FUNCTION sched.revert_if_failing(in_pool int4, in_name text)
RETURNS void LANGUAGE plpgsql AS $$
DECLARE
    target int4;
BEGIN
    PERFORM 1 FROM sched.service s
    JOIN sched.service_version v ON v.pool = in_pool AND v.name = in_name AND v.version = s.version
    WHERE s.pool = in_pool AND s.name = in_name AND s.reverts IS NOT FALSE AND NOT v.rolled_out
      AND EXISTS (SELECT 1 FROM sched.replica p
                  JOIN sched.task t ON t.pool = in_pool AND t.job_id = p.job_id AND t.task_index = 0
                  WHERE p.pool = in_pool AND p.name = in_name AND p.version = s.version AND t.failures >= 3);
    IF NOT FOUND THEN
        RETURN;
    END IF;
    target := sched.rollback_target(in_pool, in_name);
    -- S4
    PERFORM 1 FROM sched.service s WHERE s.pool = in_pool AND s.name = in_name FOR UPDATE SKIP LOCKED;
    IF FOUND THEN
        UPDATE sched.service s SET version = target, reverted_from = s.version
        WHERE s.pool = in_pool AND s.name = in_name AND EXISTS (SELECT 1 FROM sched.service_version v
            WHERE v.pool = in_pool AND v.name = in_name AND v.version = target AND v.rolled_out);
    END IF;
END
$$;

CREATE OR REPLACE FUNCTION sched.add_replica(
    in_pool int4, in_now timestamptz, in_spec jsonb, in_version int4)
RETURNS int8 LANGUAGE plpgsql AS $$
DECLARE
    id int8 := sched.add_job(in_pool, in_now, in_spec, true);
BEGIN
    UPDATE sched.job j SET service_version = in_version WHERE j.pool = in_pool AND j.job_id = id;
    RETURN id;
END
$$;

-- The replica that had some workflows: the one that ran under their executor's name at their time.
-- in_groups is a list of objects with application_version, instance, at_ms and is_latest.
CREATE OR REPLACE FUNCTION sched.workflow_origins(in_pool int4, in_name text, in_groups jsonb)
RETURNS TABLE (n int8, application text, is_latest bool, version int4, has_ended bool)
LANGUAGE plpgsql AS $$
BEGIN
    RETURN QUERY
    SELECT x.n, x.g ->> 'application_version', x.g -> 'is_latest' = 'true', j.service_version, j.has_ended
    FROM jsonb_array_elements(in_groups) WITH ORDINALITY AS x (g, n) LEFT JOIN LATERAL (
        SELECT r.service_version, r.finished_at IS NOT NULL AS has_ended FROM sched.job r
        WHERE r.pool = in_pool AND r.name = coalesce(x.g ->> 'instance', in_name || '-0')
          AND r.kind = 'service' AND r.started_at <= to_timestamp((x.g ->> 'at_ms')::float8 / 1000)
        ORDER BY r.job_id DESC LIMIT 1) j ON true;
END
$$;

-- Runs one replica of each old version whose unfinished workflows the current version cannot run,
-- and stops the others. Returns the positions of the groups that such a replica should take over.
-- NULL: no workflow is of an old version.
CREATE OR REPLACE FUNCTION sched.keep_versions(in_pool int4, in_name text, in_groups jsonb)
RETURNS int8[] LANGUAGE plpgsql AS $$
DECLARE
    at_time timestamptz := sched.lock_pool(in_pool);
    s       record;
    a       record;
    job     jsonb;
    kept    int4[] := '{}';
    orphans int8[];
BEGIN
    SELECT x.version, v.spec, NOT EXISTS (SELECT 1 FROM sched.service_version l
        WHERE l.pool = in_pool AND l.name = in_name AND l.version > x.version) AS is_newest
    INTO s FROM sched.service x, sched.service_version v WHERE x.pool = in_pool AND x.name = in_name
      AND NOT x.removed AND v.pool = in_pool AND v.name = in_name AND v.version = x.version;
    FOR a IN SELECT o.application, coalesce(max(f.version), max(o.version)) AS version,
                    bool_or(o.is_latest) AS is_latest, array_agg(o.n) FILTER (WHERE o.has_ended) AS ended
             FROM sched.workflow_origins(in_pool, in_name, in_groups) o LEFT JOIN sched.finisher f
                 ON f.pool = in_pool AND f.name = in_name AND f.application_version = o.application
             GROUP BY o.application HAVING bool_or(o.version = s.version) IS NOT TRUE
    LOOP
        SELECT v.spec INTO job FROM sched.service_version v
        WHERE v.pool = in_pool AND v.name = in_name AND v.version = a.version AND v.version <> s.version;
        CONTINUE WHEN NOT FOUND OR a.application = coalesce(s.spec -> 'env' ->> 'DBOS__APPVERSION',
                                                            s.spec -> 'environment' ->> 'DBOS__APPVERSION');
        orphans := coalesce(orphans, '{}');
        -- The current version has the same code, or has not registered its own yet.
        CONTINUE WHEN a.is_latest AND s.is_newest;
        kept := kept || a.version;
        orphans := orphans || a.ended;
        CONTINUE WHEN a.ended IS NULL OR EXISTS (SELECT 1 FROM sched.finisher f
            WHERE f.pool = in_pool AND f.name = in_name AND f.version = a.version);
        INSERT INTO sched.finisher (pool, name, version, application_version, job_id)
        VALUES (in_pool, in_name, a.version, a.application, sched.add_replica(in_pool, at_time,
            (job - 'placement') || jsonb_build_object('name', in_name || '-' || (1000 + a.version)), a.version));
    END LOOP;
    PERFORM sched.stop_finishers(in_pool, at_time, in_name, kept);
    PERFORM sched.dispatch(in_pool, at_time);
    RETURN orphans;
END
$$;

-- Cancels the finishers of all other versions, and forgets those that have ended.
CREATE OR REPLACE FUNCTION sched.stop_finishers(
    in_pool int4, in_now timestamptz, in_name text, in_kept int4[])
RETURNS void LANGUAGE plpgsql AS $$
BEGIN
    PERFORM sched.cancel_job(in_pool, in_now, f.job_id) FROM sched.finisher f
    WHERE f.pool = in_pool AND f.name = in_name AND f.version <> ALL (in_kept);
    DELETE FROM sched.finisher f WHERE f.pool = in_pool AND f.name = in_name AND NOT EXISTS (
        SELECT 1 FROM sched.job j WHERE j.pool = in_pool AND j.job_id = f.job_id AND j.finished_at IS NULL);
END
$$;
