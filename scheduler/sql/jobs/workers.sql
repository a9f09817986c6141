-- The protocol of a worker: join, then sync at least once a second, and leave.
--
-- Each sync renews the worker's lease. A worker kills its tasks before the lease can run out, and
-- the pool requeues them only after it has (S2). A worker that was lost joins under a new id. A sync
-- needs the pool's lock, so a worker whose sync is late calls sched.renew on another connection.
-- An idle worker may stop its syncs; see quiet.sql. For errors in a sync, see refusals.sql.

CREATE OR REPLACE FUNCTION sched.join(in_pool int4, in_spec jsonb)
RETURNS int4 LANGUAGE plpgsql AS $$
DECLARE
    at_time timestamptz := sched.lock_pool(in_pool);
    w       record;
    p       record;
    named   jsonb;
    budget  int4;
BEGIN
    PERFORM sched.check_keys(in_spec,
        ARRAY['name', 'host', 'cpus', 'memory', 'resources', 'labels', 'shards', 'limits',
              'machine', 'unix_user']);
    SELECT * INTO w FROM jsonb_to_record(in_spec) AS x (name text, host text, cpus int4,
        memory int8, resources jsonb, labels text[], shards int4[], limits text, machine text,
        unix_user text);
    PERFORM sched.require(w.cpus >= 1 AND w.memory >= 0, 'a worker needs cpus and memory');
    named := coalesce(sched.check_resources(w.resources), '{}') || '{"quarantine": 1}';
    PERFORM sched.follow_rollback(in_pool, at_time);
    UPDATE sched.pool x SET last_worker_id = x.last_worker_id + 1 WHERE x.pool = in_pool
    RETURNING x.last_worker_id AS id, x.lease_s INTO p;
    PERFORM sched.count_exchange(in_pool);
    budget := sched.join_machine(in_pool, w.machine);
    INSERT INTO sched.worker (pool, worker_id, name, host, cpus, memory, resources, labels, shards,
        limits, free_cpus, free_memory, free_resources, last_seen, lease_until, machine, budget_id,
        unix_user)
    VALUES (in_pool, p.id, coalesce(w.name, 'worker-' || p.id), coalesce(w.host, '127.0.0.1'),
        w.cpus, w.memory, named, coalesce(w.labels, '{}'), coalesce(w.shards, '{}'), w.limits,
        w.cpus, w.memory, named, at_time, at_time + make_interval(secs => p.lease_s), w.machine,
        budget, w.unix_user);
    -- A drain outlasts a restart of the worker.
    PERFORM sched.set_drain(in_pool, p.id, o.drain_reason) FROM (
        SELECT x.drain_reason FROM sched.worker x WHERE x.pool = in_pool AND x.name = w.name
        AND x.worker_id < p.id ORDER BY x.worker_id DESC LIMIT 1) o WHERE o.drain_reason IS NOT NULL;
    INSERT INTO sched.lease (pool, worker_id) VALUES (in_pool, p.id)
    ON CONFLICT (pool, worker_id) DO UPDATE SET lease_until = '-infinity';
    PERFORM sched.retry_unfit(in_pool);
    RETURN p.id;
END
$$;

-- Takes a worker out of the pool as 'stopped' or 'lost', and ends the attempts whose ends it has not
-- reported.
CREATE OR REPLACE FUNCTION sched.remove_worker(
    in_pool int4, in_now timestamptz, in_worker_id int4, in_state text)
RETURNS void LANGUAGE plpgsql AS $$
DECLARE
    r record;
BEGIN
    DELETE FROM sched.lease l WHERE l.pool = in_pool AND l.worker_id = in_worker_id;
    UPDATE sched.worker w SET state = in_state, quiet_lease_s = NULL
    WHERE w.pool = in_pool AND w.worker_id = in_worker_id AND w.state IN ('ready', 'draining');
    FOR r IN SELECT x.job_id, x.task_index, x.attempt FROM sched.running x
             WHERE x.pool = in_pool AND x.worker_id = in_worker_id AND x.serial > 0
    LOOP
        PERFORM sched.apply_or_defer(in_pool, in_now, in_worker_id, jsonb_build_object(
            'job_id', r.job_id, 'task_index', r.task_index, 'attempt', r.attempt,
            'cause', 'worker_' || in_state));
    END LOOP;
END
$$;

-- Renews a worker's lease without the pool's lock, and returns its length in seconds. P0002: the
-- worker was declared lost.
CREATE OR REPLACE FUNCTION sched.renew(in_pool int4, in_worker_id int4)
RETURNS float8 LANGUAGE plpgsql AS $$
DECLARE
    length_s float8 := (SELECT p.lease_s FROM sched.pool p WHERE p.pool = in_pool);
    renewed  timestamptz;
BEGIN
    UPDATE sched.lease l
    SET lease_until = greatest(l.lease_until, clock_timestamp() + make_interval(secs => length_s))
    WHERE l.pool = in_pool AND l.worker_id = in_worker_id RETURNING l.lease_until INTO renewed;
    IF NOT FOUND THEN
        RAISE EXCEPTION 'worker % is not in the pool', in_worker_id
            USING ERRCODE = 'P0002', HINT = 'end its tasks, then call sched.join again';
    END IF;
    -- Listings and service discovery read the worker's own row.
    PERFORM 1 FROM sched.worker w WHERE w.pool = in_pool AND w.worker_id = in_worker_id
    FOR UPDATE SKIP LOCKED;
    IF FOUND THEN
        UPDATE sched.worker w
        SET last_seen = clock_timestamp(), quiet_lease_s = NULL,
            lease_until = greatest(CASE WHEN w.quiet_lease_s IS NULL THEN w.lease_until END, renewed)
        WHERE w.pool = in_pool AND w.worker_id = in_worker_id;
    END IF;
    RETURN length_s;
END
$$;

-- The worker must have ended all its processes.
CREATE OR REPLACE FUNCTION sched.leave(in_pool int4, in_worker_id int4)
RETURNS void LANGUAGE plpgsql AS $$
DECLARE
    at_time timestamptz := sched.lock_pool(in_pool);
BEGIN
    PERFORM sched.follow_rollback(in_pool, at_time);
    PERFORM sched.remove_worker(in_pool, at_time, in_worker_id, 'stopped');
    PERFORM sched.count_exchange(in_pool);
    PERFORM sched.dispatch(in_pool, at_time);
END
$$;

-- The work that time causes. The caller holds the pool's lock.
CREATE OR REPLACE FUNCTION sched.maintain(in_pool int4, in_now timestamptz)
RETURNS void LANGUAGE plpgsql AS $$
DECLARE
    dead    int4;
    renewed timestamptz;
    due     record;
    service text;
    quiet   bool;
BEGIN
    -- The second condition covers a clock that was set back.
    UPDATE sched.pool p SET next_tick = in_now + interval '400 milliseconds'
    WHERE p.pool = in_pool AND (p.next_tick <= in_now OR p.next_tick > in_now + interval '1 second')
    RETURNING p.has_quiet INTO quiet;
    IF NOT FOUND THEN
        RETURN;
    END IF;
    IF quiet AND EXISTS (
        SELECT 1 FROM sched.worker w WHERE w.pool = in_pool AND w.state IN ('ready', 'draining')
        AND sched.lease_end(in_pool, w.worker_id, w.lease_until, w.quiet_lease_s) < in_now)
    THEN
        PERFORM sched.wake_workers(in_pool);
    END IF;
    FOR dead IN SELECT w.worker_id FROM sched.worker w WHERE w.pool = in_pool
                AND w.state IN ('ready', 'draining') AND w.lease_until < in_now
    LOOP
        -- S2: the lock orders this decision with a concurrent sched.renew.
        SELECT l.lease_until INTO renewed FROM sched.lease l
        WHERE l.pool = in_pool AND l.worker_id = dead FOR UPDATE;
        IF renewed >= in_now THEN
            UPDATE sched.worker w SET lease_until = renewed
            WHERE w.pool = in_pool AND w.worker_id = dead;
        ELSE
            PERFORM sched.remove_worker(in_pool, in_now, dead, 'lost');
        END IF;
    END LOOP;
    PERFORM sched.retry_refusals(in_pool, in_now);
    PERFORM sched.apply_requests(in_pool, in_now, NULL);
    DELETE FROM sched.worker w WHERE w.pool = in_pool AND w.state IN ('stopped', 'lost')
        AND w.last_seen < in_now - interval '1 day';
    FOR due IN SELECT x.job_id, x.task_index, x.priority FROM sched.queue x
               WHERE x.pool = in_pool AND x.hold = 'time' AND x.queued_at <= in_now
               ORDER BY x.queued_at LIMIT 1000
    LOOP
        PERFORM sched.lift_hold(in_pool, due.job_id, due.task_index);
        UPDATE sched.pool p SET reserved_job_id = NULL WHERE p.pool = in_pool
            AND p.reserved_job_id IS NOT NULL AND p.reserved_priority < due.priority;
    END LOOP;
    PERFORM sched.fire_schedules(in_pool, in_now);
    FOR service IN SELECT s.name FROM sched.service s WHERE s.pool = in_pool LOOP
        PERFORM sched.reconcile(in_pool, in_now, service);
    END LOOP;
    PERFORM sched.lift_unfit(in_pool);
    PERFORM sched.follow_restore(in_pool);
    PERFORM sched.hold_unfit(in_pool, in_now);
    PERFORM sched.preempt(in_pool, in_now);
END
$$;

-- Does that work and starts what fits. Every sync does the same, so this is needed only while no
-- worker runs.
CREATE OR REPLACE FUNCTION sched.tick(in_pool int4) RETURNS void LANGUAGE plpgsql AS $$
DECLARE
    at_time timestamptz;
BEGIN
    -- S4
    IF sched.in_explicit_transaction() AND EXISTS (
        SELECT 1 FROM sched.worker w WHERE w.pool = in_pool AND w.state IN ('ready', 'draining')
        AND sched.lease_end(in_pool, w.worker_id, w.lease_until, w.quiet_lease_s) >= now())
    THEN
        RETURN;
    END IF;
    at_time := sched.lock_pool(in_pool);
    PERFORM sched.follow_rollback(in_pool, at_time);
    PERFORM sched.apply_requests(in_pool, at_time, NULL);
    PERFORM sched.maintain(in_pool, at_time);
    PERFORM sched.dispatch(in_pool, at_time);
END
$$;

-- Applies a worker's events. One with a cause is the end of an attempt; any other has its health,
-- or the port of its gang's PMI server.
CREATE OR REPLACE FUNCTION sched.apply_events(
    in_pool int4, in_now timestamptz, in_worker_id int4, in_events jsonb)
RETURNS void LANGUAGE plpgsql AS $$
DECLARE
    e record;
BEGIN
    FOR e IN SELECT * FROM jsonb_to_recordset(in_events) AS x (job_id int8, task_index int8,
                 attempt int4, cause text, exit_code int4, signal int4, cpu_s float8,
                 peak_memory int8, detail text, healthy bool, pmi_port int4)
    LOOP
        IF e.cause IS NOT NULL THEN
            PERFORM sched.end_attempt(in_pool, in_now, in_worker_id, e.job_id, e.task_index,
                e.attempt, e.cause, e.exit_code, e.signal, e.cpu_s, e.peak_memory, e.detail);
        ELSIF e.pmi_port IS NOT NULL THEN
            UPDATE sched.running r SET pmi_port = e.pmi_port
            WHERE r.pool = in_pool AND r.job_id = e.job_id AND r.task_index = e.task_index
              AND r.attempt = e.attempt;
        ELSE
            UPDATE sched.running r SET healthy = e.healthy, health_at = in_now
            WHERE r.pool = in_pool AND r.job_id = e.job_id AND r.task_index = e.task_index
              AND r.attempt = e.attempt AND r.healthy <> e.healthy;
            UPDATE sched.pool p SET next_tick = '-infinity' WHERE p.pool = in_pool;
        END IF;
    END LOOP;
END
$$;

-- Reports events, renews the lease, schedules, and returns the orders after the serial in_seen, up
-- to 32 or 1 MiB. The first row has only lease_s. Repeating a call is harmless. P0002: the worker
-- was declared lost. The order of a running attempt comes again with a new time limit or signal.
CREATE OR REPLACE FUNCTION sched.sync(
    in_pool int4, in_worker_id int4, in_seen int8, in_events jsonb, in_draining bool)
RETURNS TABLE (lease_s float8, serial int8, job_id int8, task_index int8, attempt int4, stop bool,
               kind text, job_name text, cpus int4, memory int8, gpus int8, time_limit_s float8,
               port int4, peers text, spec text, environment text)
LANGUAGE plpgsql AS $$
DECLARE
    at_time timestamptz := sched.lock_pool(in_pool);
    o       record;
    bytes   int8 := 0;
    bounds  text;
    origin  text;
    oldest  int4;
BEGIN
    PERFORM sched.follow_rollback(in_pool, at_time);
    SELECT p.lease_s, p.sandbox::text, p.first_worker_id INTO lease_s, bounds, oldest
    FROM sched.pool p WHERE p.pool = in_pool;
    UPDATE sched.worker w SET last_seen = at_time, quiet_lease_s = NULL,
        lease_until = greatest(CASE WHEN w.quiet_lease_s IS NULL THEN w.lease_until END,
                               at_time + make_interval(secs => sync.lease_s)),
        state = CASE WHEN in_draining THEN 'draining' ELSE w.state END, is_stopping = nullif(in_draining, false)
    WHERE w.pool = in_pool AND w.worker_id = in_worker_id AND w.state IN ('ready', 'draining');
    IF NOT FOUND OR in_worker_id < oldest THEN
        RAISE EXCEPTION 'worker % is not in the pool', in_worker_id
            USING ERRCODE = 'P0002', HINT = 'end its tasks, then call sched.join again';
    END IF;
    RETURN NEXT;
    BEGIN
        -- An idle worker may have been woken for a request. A busy one leaves that to sched.maintain.
        IF in_events::text = '[]' THEN
            PERFORM sched.apply_requests(in_pool, at_time, NULL);
        ELSE
            PERFORM sched.apply_events(in_pool, at_time, in_worker_id, in_events);
        END IF;
        PERFORM sched.maintain(in_pool, at_time);
        PERFORM sched.dispatch(in_pool, at_time);
    EXCEPTION WHEN feature_not_supported OR OTHERS THEN
        PERFORM sched.sync_in_parts(in_pool, at_time, in_worker_id, in_events);
    END;
    lease_s := NULL;
    FOR o IN SELECT * FROM sched.running r
             WHERE r.pool = in_pool AND r.worker_id = in_worker_id AND r.serial > in_seen
             ORDER BY r.serial LIMIT 32
    LOOP
        SELECT o.serial, o.job_id, o.task_index, o.attempt, o.stop IS NOT NULL, j.kind, j.name,
               o.cpus, o.memory, (o.resources ->> 'gpu')::int8, o.time_limit_s, o.port, o.peers,
               l.spec, (SELECT v.variables FROM sched.environment v
                        WHERE v.pool = in_pool AND v.job_id = coalesce(j.array_id, o.job_id)), j.slurm_origin
        INTO serial, job_id, task_index, attempt, stop, kind, job_name, cpus, memory, gpus,
             time_limit_s, port, peers, spec, environment, origin
        FROM sched.job j, sched.launch l WHERE j.pool = in_pool AND j.job_id = o.job_id
          AND l.pool = in_pool AND l.job_id = o.job_id AND l.step = o.step;
        IF origin IS NOT NULL THEN
            spec := sched.with_slurm_ids(in_pool, o.job_id, o.task_index, spec);
        END IF;
        -- A worker without a sandbox sees only a command that cannot exist.
        IF bounds IS NOT NULL OR strpos(spec, '"sandbox": {') > 0 THEN
            spec := concat('{"command": ["/proc/this worker is too old for a sandbox"], "pool_rule": ',
                           coalesce(bounds, 'null'), ', "sandboxed": ', spec, '}');
        ELSIF strpos(spec, '"controls": {') > 0 THEN
            spec := concat('{"command": ["/proc/this worker is too old for the options of this job"], ',
                           '"sandboxed": ', spec, '}');
        END IF;
        IF o.peers IS NOT NULL OR o.signals IS NOT NULL THEN
            spec := concat(left(jsonb_build_object('signals', o.signals, 'gang_key', (
                SELECT k.secret FROM sched.gang_key k WHERE k.pool = in_pool AND k.job_id = o.job_id
            ), 'gang_workers', (
                SELECT string_agg(replace(w.name, ',', '_'), ',' ORDER BY m.task_index) FROM sched.running m
                JOIN sched.worker w ON w.pool = in_pool AND w.worker_id = m.worker_id
                WHERE m.pool = in_pool AND m.job_id = o.job_id AND o.peers IS NOT NULL
                  AND (o.task_index = 0 OR origin = 'sbatch')
            ))::text, -1), ', ', substr(spec, 2));
        END IF;
        RETURN NEXT;
        bytes := bytes + octet_length(spec) + coalesce(octet_length(environment), 0);
        EXIT WHEN bytes >= 1048576;
    END LOOP;
    IF bytes > 0 OR in_events::text <> '[]' THEN
        PERFORM sched.count_exchange(in_pool);
    END IF;
END
$$;

-- Waits up to in_wait_s seconds for an order after the serial in_seen, or for a request that a sync
-- would apply. False: there is neither.
CREATE OR REPLACE FUNCTION sched.await_orders(
    in_pool int4, in_worker_id int4, in_seen int8, in_wait_s float8)
RETURNS bool LANGUAGE plpgsql AS $$
BEGIN
    LOOP
        IF EXISTS (SELECT 1 FROM sched.running r
                   WHERE r.pool = in_pool AND r.worker_id = in_worker_id AND r.serial > in_seen)
            OR EXISTS (SELECT 1 FROM sched.request q WHERE q.pool = in_pool)
        THEN
            RETURN true;
        ELSIF wait_for_change(in_wait_s) IS NOT TRUE THEN
            RETURN false;
        END IF;
    END LOOP;
END
$$;

-- Records the shards of data that are near a worker, for the locality policy.
CREATE OR REPLACE FUNCTION sched.set_shards(in_pool int4, in_worker_id int4, in_shards int4[])
RETURNS void LANGUAGE plpgsql AS $$
BEGIN
    PERFORM sched.lock_pool(in_pool);
    UPDATE sched.worker w SET shards = in_shards
    WHERE w.pool = in_pool AND w.worker_id = in_worker_id AND w.shards <> in_shards;
END
$$;
