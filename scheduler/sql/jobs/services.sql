-- Services. sched.service is the desired state, and sched.reconcile makes it true.
--
-- A replica is a job of one task that is queued again whenever it ends. An update replaces the
-- replica's job. The new job starts only after the old one has ended, so two processes never share
-- an instance name.
--
-- Users change the desired state under the lock of the service's row. sched.reconcile never waits
-- for such a row (S4).

-- Locks a service, and returns the time.
CREATE OR REPLACE FUNCTION sched.lock_service(in_pool int4, in_name text)
RETURNS timestamptz LANGUAGE plpgsql AS $$
BEGIN
    PERFORM 1 FROM sched.service s WHERE s.pool = in_pool AND s.name = in_name AND NOT s.removed
    FOR UPDATE;
    IF NOT FOUND THEN
        RAISE EXCEPTION 'there is no service %', in_name USING ERRCODE = 'P0002';
    END IF;
    RETURN clock_timestamp();
END
$$;

-- A service's replicas whose jobs have not ended. A replica that is being stopped is not healthy.
CREATE OR REPLACE FUNCTION sched.replicas(in_pool int4, in_name text)
RETURNS TABLE (number int4, version int4, job_id int8, is_extra bool, stopping bool, healthy bool,
               unhealthy_since timestamptz)
LANGUAGE plpgsql AS $$
BEGIN
    RETURN QUERY
    SELECT p.number, p.version, p.job_id, p.is_extra, j.cancelled_at IS NOT NULL,
           (r.healthy AND r.stop IS NULL AND w.lease_until >= now()) IS TRUE,
           CASE WHEN NOT r.healthy THEN coalesce(r.health_at, r.started_at) END
    FROM sched.replica p
    JOIN sched.job j ON j.pool = in_pool AND j.job_id = p.job_id
    LEFT JOIN sched.running r ON r.pool = in_pool AND r.job_id = p.job_id AND r.task_index = 0
    LEFT JOIN sched.worker w ON w.pool = in_pool AND w.worker_id = r.worker_id
    WHERE p.pool = in_pool AND p.name = in_name AND j.finished_at IS NULL ORDER BY p.number;
END
$$;

-- Moves one service towards its desired state. The caller holds the pool's lock.
--
-- An update keeps `replicas - max_unavailable` replicas healthy. If max_unavailable is 0, one extra
-- replica of the new version runs meanwhile. A version that never becomes healthy therefore
-- replaces no healthy replica.
CREATE OR REPLACE FUNCTION sched.reconcile(in_pool int4, in_now timestamptz, in_name text)
RETURNS void LANGUAGE plpgsql AS $$
DECLARE
    s       record;
    n       record;
    extra   record;
    r       record;
    wanted  int4;
    spare   int8;
    missing int4;
    job     jsonb;
BEGIN
    PERFORM sched.revert_if_failing(in_pool, in_name);
    SELECT * INTO s FROM sched.service x WHERE x.pool = in_pool AND x.name = in_name;
    PERFORM sched.stop_finishers(in_pool, in_now, in_name, CASE WHEN s.removed THEN '{}'::int4[] END);
    UPDATE sched.replica p SET is_extra = false
    WHERE p.pool = in_pool AND p.name = in_name AND p.is_extra AND p.number < s.replicas;
    SELECT count(*) FILTER (WHERE x.version <> s.version) AS old,
           count(*) FILTER (WHERE x.version <> s.version AND x.healthy) AS old_healthy,
           count(*) FILTER (WHERE x.version = s.version AND x.healthy) AS new_healthy
    INTO n FROM sched.replicas(in_pool, in_name) x WHERE x.number < s.replicas;
    SELECT count(*) AS present, count(*) FILTER (WHERE x.healthy) AS healthy
    INTO extra FROM sched.replicas(in_pool, in_name) x
    WHERE x.number = s.replicas AND x.is_extra AND x.version = s.version;
    wanted := s.replicas + (s.max_unavailable = 0
        AND (n.old > 0 OR extra.present > 0 AND n.new_healthy < s.replicas))::int4;
    spare := n.old_healthy + n.new_healthy - (s.replicas - s.max_unavailable)
        + CASE WHEN wanted > s.replicas THEN extra.healthy ELSE 0 END;
    IF n.new_healthy = s.replicas AND s.replicas > 0 THEN
        PERFORM 1 FROM sched.service_version v
        WHERE v.pool = in_pool AND v.name = in_name AND v.version = s.version AND NOT v.rolled_out
        FOR UPDATE SKIP LOCKED;
        IF FOUND THEN
            UPDATE sched.service_version v SET rolled_out = true
            WHERE v.pool = in_pool AND v.name = in_name AND v.version = s.version;
        END IF;
    END IF;
    n.new_healthy := n.new_healthy + extra.healthy;
    FOR r IN SELECT * FROM sched.replicas(in_pool, in_name) x WHERE NOT x.stopping LOOP
        IF r.number >= wanted OR r.version <> s.version AND (
            r.number = s.replicas OR r.healthy AND spare > 0
            -- An old replica that is only restarting waits for proof that the new version works.
            OR NOT r.healthy AND (n.new_healthy > 0 OR n.old_healthy = 0 OR r.version > s.version
                OR NOT EXISTS (SELECT 1 FROM sched.service_version v WHERE v.pool = in_pool
                               AND v.name = in_name AND v.version = r.version AND v.rolled_out)))
        THEN
            -- A replica from an earlier release lacks this.
            UPDATE sched.job j SET service_version = r.version WHERE j.pool = in_pool AND j.job_id = r.job_id;
            PERFORM sched.cancel_job(in_pool, in_now, r.job_id);
            spare := spare - (r.healthy AND r.number < s.replicas)::int4;
        ELSIF date_part('epoch', in_now - r.unhealthy_since) > s.health_grace_s THEN
            PERFORM sched.stop_attempts(in_pool, r.job_id, 'unhealthy');
        END IF;
    END LOOP;
    DELETE FROM sched.replica p WHERE p.pool = in_pool AND p.name = in_name AND NOT EXISTS (
        SELECT 1 FROM sched.job j
        WHERE j.pool = in_pool AND j.job_id = p.job_id AND j.finished_at IS NULL);
    FOR missing IN SELECT i FROM generate_series(0, wanted - 1) i WHERE NOT EXISTS (
                       SELECT 1 FROM sched.replica p
                       WHERE p.pool = in_pool AND p.name = in_name AND p.number = i)
                   ORDER BY i LIMIT 50
    LOOP
        SELECT v.spec || jsonb_build_object('name', in_name || '-' || missing) INTO job
        FROM sched.service_version v
        WHERE v.pool = in_pool AND v.name = in_name AND v.version = s.version
          AND NOT sched.is_inherited(v.created_at);
        EXIT WHEN NOT FOUND;
        INSERT INTO sched.replica (pool, name, number, version, job_id, is_extra)
        VALUES (in_pool, in_name, missing, s.version, sched.add_replica(in_pool, in_now, job, s.version),
                missing = s.replicas);
    END LOOP;
    IF s.removed AND NOT EXISTS (SELECT 1 FROM sched.replica p
                                 WHERE p.pool = in_pool AND p.name = in_name)
        AND NOT EXISTS (SELECT 1 FROM sched.finisher f WHERE f.pool = in_pool AND f.name = in_name)
    THEN
        PERFORM 1 FROM sched.service x WHERE x.pool = in_pool AND x.name = in_name
        FOR UPDATE SKIP LOCKED;
        IF FOUND THEN
            DELETE FROM sched.service_version v WHERE v.pool = in_pool AND v.name = in_name;
            DELETE FROM sched.service x WHERE x.pool = in_pool AND x.name = in_name;
        END IF;
    END IF;
END
$$;

-- Acts on a change of a service. After an explicit transaction, sched.maintain does that (S4).
CREATE OR REPLACE FUNCTION sched.deploy(in_pool int4, in_name text)
RETURNS void LANGUAGE plpgsql AS $$
DECLARE
    at_time timestamptz;
BEGIN
    IF NOT sched.in_explicit_transaction() THEN
        at_time := sched.lock_pool(in_pool);
        PERFORM sched.reconcile(in_pool, at_time, in_name);
        PERFORM sched.dispatch(in_pool, at_time);
    END IF;
END
$$;

CREATE OR REPLACE FUNCTION sched.check_name(in_name text) RETURNS void LANGUAGE plpgsql AS $$
BEGIN
    PERFORM sched.require(in_name ~ '^[A-Za-z0-9][A-Za-z0-9_.-]{0,62}$',
        'a name has 1 to 63 letters, digits, dots, dashes and underscores, such as web-api');
END
$$;

-- Merges in_spec into the current version's specification, and rolls the result out as a new
-- version, which it returns. The keys of "env" and "resources" are merged one by one. New grants keep
-- the "only" of the old ones, unless they have their own.
CREATE OR REPLACE FUNCTION sched.add_version(in_pool int4, in_name text, in_spec jsonb)
RETURNS int4 LANGUAGE plpgsql AS $$
DECLARE
    at_time timestamptz := sched.lock_service(in_pool, in_name);
    job     jsonb;
    current int4;
    number  int4;
BEGIN
    SELECT v.spec, v.version INTO job, current FROM sched.service s, sched.service_version v
    WHERE s.pool = in_pool AND s.name = in_name
      AND v.pool = in_pool AND v.name = in_name AND v.version = s.version;
    IF job -> 'sandbox' ? 'only' AND sched.check_grants(in_spec -> 'sandbox') IS NOT NULL
        AND NOT in_spec -> 'sandbox' ? 'only'
    THEN
        in_spec := in_spec || jsonb_build_object('sandbox',
            sched.check_grants(in_spec -> 'sandbox') || jsonb_build_object('only', job -> 'sandbox' -> 'only'));
    END IF;
    job := jsonb_strip_nulls(coalesce(job, jsonb_build_object('user', current_user))
        || (in_spec - 'max_unavailable' - 'health_grace_s' - 'revert' - 'scale')
        || jsonb_build_object(
            'env', coalesce(job -> 'env', '{}') || coalesce(in_spec -> 'env', '{}'),
            'resources',
            coalesce(job -> 'resources', '{}') || coalesce(in_spec -> 'resources', '{}')));
    PERFORM sched.check_job(in_pool, at_time, job, true);
    SELECT coalesce(max(v.version), 0) + 1 INTO number FROM sched.service_version v
    WHERE v.pool = in_pool AND v.name = in_name;
    INSERT INTO sched.service_version (pool, name, version, spec, replaces, created_at)
    VALUES (in_pool, in_name, number, job, current, at_time);
    UPDATE sched.service s SET version = number, reverted_from = NULL, placement_error = NULL,
        reverts = coalesce((in_spec ->> 'revert')::bool, s.reverts),
        max_unavailable = coalesce((in_spec ->> 'max_unavailable')::int4, s.max_unavailable),
        health_grace_s = coalesce((in_spec ->> 'health_grace_s')::float8, s.health_grace_s)
    WHERE s.pool = in_pool AND s.name = in_name;
    DELETE FROM sched.service_version v
    WHERE v.pool = in_pool AND v.name = in_name AND v.version <= number - 100
      AND v.version <> current AND NOT EXISTS (SELECT 1 FROM sched.finisher f
          WHERE f.pool = in_pool AND f.name = in_name AND f.version = v.version);
    IF in_spec ? 'scale' THEN
        PERFORM sched.set_scaling(in_pool, in_name, in_spec -> 'scale');
    END IF;
    PERFORM sched.deploy(in_pool, in_name);
    RETURN number;
END
$$;

CREATE OR REPLACE FUNCTION sched.add_service(
    in_pool int4, in_name text, in_replicas int4, in_spec jsonb)
RETURNS void LANGUAGE plpgsql AS $$
BEGIN
    PERFORM sched.check_name(in_name);
    PERFORM sched.require(in_replicas BETWEEN 0 AND 1000, 'a service has from 0 to 1000 replicas');
    INSERT INTO sched.service (pool, name, replicas) VALUES (in_pool, in_name, in_replicas)
    ON CONFLICT DO NOTHING;
    IF NOT FOUND THEN
        RAISE EXCEPTION 'the service % exists, or is still being removed', in_name
            USING ERRCODE = '42710';
    END IF;
    PERFORM sched.add_version(in_pool, in_name, in_spec);
END
$$;

CREATE OR REPLACE FUNCTION sched.set_replicas(in_pool int4, in_name text, in_replicas int4)
RETURNS void LANGUAGE plpgsql AS $$
BEGIN
    PERFORM sched.lock_service(in_pool, in_name);
    PERFORM sched.require(in_replicas BETWEEN 0 AND 1000, 'a service has from 0 to 1000 replicas');
    UPDATE sched.service s SET replicas = in_replicas, scale_by = NULL, scale_error = NULL
    WHERE s.pool = in_pool AND s.name = in_name;
    PERFORM sched.deploy(in_pool, in_name);
END
$$;

-- The version that a rollback returns to, or NULL. It follows the versions that the current one has
-- replaced, back to the first that was fully healthy. If there is none, it goes back by one.
CREATE OR REPLACE FUNCTION sched.rollback_target(in_pool int4, in_name text)
RETURNS int4 LANGUAGE plpgsql AS $$
DECLARE
    current int4 := (SELECT s.version FROM sched.service s
                     WHERE s.pool = in_pool AND s.name = in_name);
    wanted  int4 := current;
    nearest int4;
    v       record;
BEGIN
    FOR v IN SELECT x.version, x.replaces, x.rolled_out FROM sched.service_version x
             WHERE x.pool = in_pool AND x.name = in_name ORDER BY x.version DESC
    LOOP
        CONTINUE WHEN v.version <> wanted;
        IF v.version <> current THEN
            IF v.rolled_out THEN
                RETURN v.version;
            END IF;
            nearest := coalesce(nearest, v.version);
        END IF;
        wanted := coalesce(v.replaces, v.version - 1);
    END LOOP;
    RETURN nearest;
END
$$;

-- Rolls out in_version again, or with NULL that of sched.rollback_target. Returns the version.
CREATE OR REPLACE FUNCTION sched.restore_version(in_pool int4, in_name text, in_version int4)
RETURNS int4 LANGUAGE plpgsql AS $$
DECLARE
    number int4;
BEGIN
    PERFORM sched.lock_service(in_pool, in_name);
    -- The rollback of a failed update must not go back twice.
    SELECT coalesce(in_version, CASE WHEN s.reverted_from IS NOT NULL THEN s.version END,
                    sched.rollback_target(in_pool, in_name))
    INTO number FROM sched.service s WHERE s.pool = in_pool AND s.name = in_name;
    PERFORM 1 FROM sched.service_version v
    WHERE v.pool = in_pool AND v.name = in_name AND v.version = number;
    IF NOT FOUND THEN
        RAISE EXCEPTION 'the service % has no %', in_name,
            coalesce('version ' || in_version, 'earlier version')
            USING ERRCODE = 'P0002', HINT = format('`dbos service versions %s` lists them', in_name);
    END IF;
    UPDATE sched.service s SET version = number, reverted_from = NULL
    WHERE s.pool = in_pool AND s.name = in_name;
    PERFORM sched.deploy(in_pool, in_name);
    RETURN number;
END
$$;

-- Stops the replicas. The service's rows go when the last replica has ended.
CREATE OR REPLACE FUNCTION sched.retire_service(in_pool int4, in_name text)
RETURNS void LANGUAGE plpgsql AS $$
BEGIN
    PERFORM sched.lock_service(in_pool, in_name);
    UPDATE sched.service s SET replicas = 0, removed = true
    WHERE s.pool = in_pool AND s.name = in_name;
    PERFORM sched.deploy(in_pool, in_name);
END
$$;

-- One row per service, without its environment.
CREATE OR REPLACE FUNCTION sched.services(in_pool int4)
RETURNS TABLE (name text, state text, replicas int4, healthy int8, updated int8, version int4,
               command jsonb)
LANGUAGE plpgsql AS $$
BEGIN
    RETURN QUERY
    SELECT s.name,
           CASE WHEN s.removed THEN 'removing' WHEN n.present > n.updated THEN 'updating'
                WHEN n.present > s.replicas THEN 'scaling'
                WHEN n.healthy < s.replicas THEN 'degraded' ELSE 'healthy' END,
           s.replicas, n.healthy, n.updated, s.version, v.spec -> 'command'
    FROM sched.service_list s
    LEFT JOIN sched.service_version v ON v.pool = in_pool AND v.name = s.name
        AND v.version = s.version
    CROSS JOIN LATERAL (
        SELECT count(*) AS present, count(*) FILTER (WHERE x.healthy) AS healthy,
               count(*) FILTER (WHERE x.version = s.version) AS updated
        FROM sched.replicas(in_pool, s.name) x) n
    WHERE s.pool = in_pool ORDER BY s.name;
END
$$;

-- A service's versions, newest first. The specification lacks the submitter's environment.
CREATE OR REPLACE FUNCTION sched.service_versions(in_pool int4, in_name text)
RETURNS TABLE (version int4, is_current bool, is_rollback_target bool, rolled_out bool,
               replaces int4, created_at timestamptz, spec jsonb)
LANGUAGE plpgsql AS $$
DECLARE
    current int4;
    target  int4 := sched.rollback_target(in_pool, in_name);
BEGIN
    SELECT s.version INTO current FROM sched.service_list s WHERE s.pool = in_pool AND s.name = in_name;
    IF NOT FOUND THEN
        RAISE EXCEPTION 'there is no service %', in_name USING ERRCODE = 'P0002';
    END IF;
    RETURN QUERY
    SELECT v.version, v.version = current, (v.version = target) IS TRUE, v.rolled_out, v.replaces,
           v.created_at, v.spec - 'environment'
    FROM sched.service_version v WHERE v.pool = in_pool AND v.name = in_name
    ORDER BY v.version DESC;
    -- Only the access rules can hide all versions.
    IF NOT FOUND THEN
        RAISE EXCEPTION 'permission denied: the service % belongs to another role', in_name
            USING ERRCODE = '42501';
    END IF;
END
$$;

-- sched.endpoint's columns for all replicas of a service, also those that do not run. The state is
-- running, stopping, restarting (after an end, until its back-off is over) or waiting (for room).
CREATE OR REPLACE FUNCTION sched.service_replicas(in_pool int4, in_name text)
RETURNS TABLE (pool int4, service text, instance text, version int4, host text, port int4,
               healthy bool, job_id int8, worker_id int4, state text, restarts int4, reason text)
LANGUAGE plpgsql AS $$
BEGIN
    RETURN QUERY
    SELECT in_pool, in_name, in_name || '-' || p.number, p.version, w.host, r.port, p.healthy,
           p.job_id, r.worker_id,
           CASE WHEN r.stop IS NOT NULL THEN 'stopping' WHEN r.job_id IS NOT NULL THEN 'running'
                WHEN q.hold = 'time' THEN 'restarting' ELSE 'waiting' END,
           greatest(t.attempts - 1, 0),
           CASE WHEN q.hold = 'time' THEN (
                    SELECT CASE a.cause WHEN 'exit' THEN 'exit code ' || a.exit_code
                                        WHEN 'signal' THEN 'signal ' || a.signal
                                        ELSE coalesce(a.detail, replace(a.cause, '_', ' ')) END
                    FROM sched.attempt a WHERE a.pool = in_pool AND a.job_id = p.job_id
                      AND a.task_index = 0 AND a.attempt = t.attempts)
                WHEN q.job_id IS NOT NULL THEN coalesce(
                    sched.misfit(in_pool, now(), 1, q.cpus, q.memory, q.resources, q.labels),
                    sched.why_over_quota(in_pool, q.user_name, q.cpus, 1),
                    (SELECT s.placement_error FROM sched.service s WHERE s.pool = in_pool AND s.name = in_name),
                    CASE WHEN q.is_restricted THEN 'no worker with room meets its placement condition' END,
                    'other tasks hold the cpus, memory or resources that it needs') END
    FROM sched.replicas(in_pool, in_name) p
    JOIN sched.task t ON t.pool = in_pool AND t.job_id = p.job_id AND t.task_index = 0
    LEFT JOIN sched.queue q ON q.pool = in_pool AND q.job_id = p.job_id AND q.task_index = 0
    LEFT JOIN sched.running r ON r.pool = in_pool AND r.job_id = p.job_id AND r.task_index = 0
    LEFT JOIN sched.worker w ON w.pool = in_pool AND w.worker_id = r.worker_id
    ORDER BY p.number;
    RETURN QUERY
    SELECT in_pool, in_name, in_name || '-' || (1000 + f.version), f.version, w.host, r.port,
           r.healthy IS TRUE, f.job_id, r.worker_id, 'finishing', r.attempt - 1,
           'workflows of the application version ' || f.application_version
    FROM sched.finisher f
    LEFT JOIN sched.running r ON r.pool = in_pool AND r.job_id = f.job_id AND r.task_index = 0
    LEFT JOIN sched.worker w ON w.pool = in_pool AND w.worker_id = r.worker_id
    WHERE f.pool = in_pool AND f.name = in_name ORDER BY f.version;
END
$$;
