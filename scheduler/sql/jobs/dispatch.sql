-- The scheduling pass. The policy orders the queue; these procedures place what fits.
--
-- The pass is EASY backfilling. Entries start in the policy's order until one does not fit. That
-- entry, the head, gets a reservation for the moment when enough running tasks are expected to have
-- ended. A later entry may start only if it ends before then, or uses what the head leaves over.
-- The head keeps its place until it starts or a higher priority arrives, whatever the policy says.
-- No policy can therefore oversubscribe a worker or starve a large job.

-- How many tasks with the given needs a worker may take now, given the reservation. Workers that
-- share a machine have one reservation, under their budget_id.
CREATE OR REPLACE FUNCTION sched.spare_slots(
    in_pool int4, in_worker_id int4, in_cpus int4, in_memory int8, in_resources jsonb)
RETURNS int8 LANGUAGE plpgsql AS $$
BEGIN
    RETURN coalesce((
        SELECT sched.slots(r.cpus, r.memory, r.resources, in_cpus, in_memory, in_resources)
        FROM sched.reservation r WHERE r.pool = in_pool AND r.worker_id = in_worker_id), 256);
END
$$;

-- Chooses a worker with room for one task, or NULL. in_alive excludes the workers whose lease ends
-- earlier. If in_late, the task may still run when the reservation begins. in_gang_id is the job if
-- it is a gang. in_allowed are the only workers to choose from.
CREATE OR REPLACE FUNCTION sched.choose_worker(
    in_pool int4, in_alive timestamptz, in_placement text, in_shard int4, in_late bool,
    in_cpus int4, in_memory int8, in_resources jsonb, in_labels text[], in_gang_id int8,
    in_allowed int4[])
RETURNS int4 LANGUAGE plpgsql AS $$
BEGIN
    -- The three queries differ only in their order. The first two follow an index.
    IF in_cpus > 0 AND in_placement = 'pack' THEN
        RETURN (SELECT w.worker_id FROM sched.worker w
            WHERE w.pool = in_pool AND w.state = 'ready' AND w.free_cpus >= in_cpus
              AND w.free_memory >= in_memory AND w.lease_until >= in_alive
              AND (in_labels IS NULL OR w.labels @> in_labels)
              AND (in_allowed IS NULL OR w.worker_id = ANY (in_allowed))
              AND (in_shard IS NULL OR in_shard = ANY (w.shards))
              AND (in_resources IS NULL
                   OR sched.slots(0, 0, w.free_resources, 0, 0, in_resources) > 0)
              AND (w.budget_id IS NULL
                   OR sched.shared_slots(in_pool, w.budget_id, in_cpus, in_memory, in_gang_id) > 0)
              AND (NOT in_late OR sched.spare_slots(
                   in_pool, coalesce(w.budget_id, w.worker_id), in_cpus, in_memory, in_resources) > 0)
            ORDER BY w.free_cpus, w.worker_id LIMIT 1);
    ELSIF in_cpus > 0 THEN
        RETURN (SELECT w.worker_id FROM sched.worker w
            WHERE w.pool = in_pool AND w.state = 'ready' AND w.free_cpus >= in_cpus
              AND w.free_memory >= in_memory AND w.lease_until >= in_alive
              AND (in_labels IS NULL OR w.labels @> in_labels)
              AND (in_allowed IS NULL OR w.worker_id = ANY (in_allowed))
              AND (in_shard IS NULL OR in_shard = ANY (w.shards))
              AND (in_resources IS NULL
                   OR sched.slots(0, 0, w.free_resources, 0, 0, in_resources) > 0)
              AND (w.budget_id IS NULL
                   OR sched.shared_slots(in_pool, w.budget_id, in_cpus, in_memory, in_gang_id) > 0)
              AND (NOT in_late OR sched.spare_slots(
                   in_pool, coalesce(w.budget_id, w.worker_id), in_cpus, in_memory, in_resources) > 0)
            ORDER BY w.free_cpus DESC, w.worker_id DESC LIMIT 1);
    END IF;
    RETURN (SELECT w.worker_id FROM sched.worker w
        WHERE w.pool = in_pool AND w.state = 'ready'
          AND w.free_memory >= in_memory AND w.lease_until >= in_alive
          AND (in_labels IS NULL OR w.labels @> in_labels)
          AND (in_allowed IS NULL OR w.worker_id = ANY (in_allowed))
          AND (in_shard IS NULL OR in_shard = ANY (w.shards))
          AND sched.slots(0, 0, w.free_resources, 0, 0, in_resources) > 0
          AND (w.budget_id IS NULL
               OR sched.shared_slots(in_pool, w.budget_id, in_cpus, in_memory, in_gang_id) > 0)
          AND (NOT in_late OR sched.spare_slots(
               in_pool, coalesce(w.budget_id, w.worker_id), in_cpus, in_memory, in_resources) > 0)
        ORDER BY w.tasks, w.worker_id LIMIT 1);
END
$$;

-- True unless all members of a queue entry's gang can start now.
CREATE OR REPLACE FUNCTION sched.lacks_room(
    in_pool int4, in_alive timestamptz, in_job_id int8, in_task_index int8, in_shard int4, in_late bool)
RETURNS bool LANGUAGE plpgsql AS $$
DECLARE
    q      record;
    usable int4[];
BEGIN
    SELECT * INTO q FROM sched.queue x
    WHERE x.pool = in_pool AND x.job_id = in_job_id AND x.task_index = in_task_index;
    IF q.is_restricted THEN
        usable := sched.allowed_workers(in_pool, in_job_id, in_task_index);
    END IF;
    RETURN (
        SELECT coalesce(sum(least(m.slots,
            CASE WHEN m.budget_id IS NOT NULL THEN
                sched.shared_slots(in_pool, m.budget_id, q.cpus, q.memory, in_job_id) END,
            CASE WHEN in_late THEN sched.spare_slots(in_pool, m.id, q.cpus, q.memory, q.resources) END
        )), 0) < q.members FROM (
            SELECT coalesce(w.budget_id, w.worker_id) AS id, max(w.budget_id) AS budget_id,
                   sum(sched.slots(w.free_cpus, w.free_memory, w.free_resources,
                                   q.cpus, q.memory, q.resources)) AS slots
            FROM sched.worker w
            WHERE w.pool = in_pool AND w.state = 'ready' AND w.free_cpus >= q.cpus
              AND w.lease_until >= in_alive AND (q.labels IS NULL OR w.labels @> q.labels)
              AND (in_shard IS NULL OR in_shard = ANY (w.shards))
              AND (usable IS NULL OR w.worker_id = ANY (usable))
            GROUP BY 1) m);
END
$$;

-- Starts up to in_limit tasks of one queue entry; of a gang, all or none. `blocked` says that a
-- task is left for want of room. It leaves an array that `has_gangs` alone.
CREATE OR REPLACE FUNCTION sched.start_tasks(
    in_pool int4, in_now timestamptz, in_alive timestamptz, in_job_id int8, in_task_index int8,
    in_estimate_s float8, in_placement text, in_shard int4, in_late bool, in_limit int4,
    OUT started int4, OUT blocked bool, OUT has_gangs bool)
LANGUAGE plpgsql AS $$
DECLARE
    q        record;
    j        record;
    wanted   int8;
    chosen   int4;
    features float8[];
    usable   int4[];
BEGIN
    started := 0;
    blocked := false;
    SELECT * INTO q FROM sched.queue x WHERE x.pool = in_pool AND x.job_id = in_job_id
        AND x.task_index = in_task_index AND x.hold = '';
    IF NOT FOUND THEN
        RETURN;
    END IF;
    SELECT x.kind, x.members, least((x.throttle - x.running) * q.members,
                                    sched.quota_slots(in_pool, q.user_name, q.cpus)) AS allowed,
           CASE WHEN x.cancelled_at IS NOT NULL OR x.failed >= x.max_failures
                THEN sched.is_being_dropped(in_pool, in_job_id) END AS is_dropped,
           CASE x.kind WHEN 'array' THEN x.slurm_origin END AS slurm_origin,
           sched.is_inherited(x.submitted_at) AS is_inherited
    INTO j FROM sched.job x WHERE x.pool = in_pool AND x.job_id = in_job_id;
    IF j.allowed < q.members OR j.is_dropped OR j.is_inherited THEN
        RETURN;
    ELSIF j.members IS NOT NULL THEN
        has_gangs := true;
        RETURN;
    END IF;
    wanted := CASE j.kind WHEN 'gang' THEN q.members ELSE least(q.tasks, j.allowed, in_limit) END;
    IF q.is_restricted THEN
        usable := sched.allowed_workers(in_pool, in_job_id, in_task_index);
    END IF;
    IF q.members > 1 THEN
        blocked := sched.lacks_room(in_pool, in_alive, in_job_id, in_task_index, in_shard, in_late);
    END IF;
    WHILE started < wanted AND NOT blocked LOOP
        chosen := sched.choose_worker(in_pool, in_alive, in_placement, in_shard, in_late,
                                      q.cpus, q.memory, q.resources, q.labels,
                                      CASE j.kind WHEN 'gang' THEN in_job_id END, usable);
        blocked := chosen IS NULL;
        EXIT WHEN blocked;
        IF q.resources ? '/spread' THEN
            usable := array_remove(usable, chosen);
        END IF;
        IF started = 0 THEN
            SELECT sched.features(a.last_s, a.previous_s, a.mean_log_s,
                                  a.last_request = q.request, q.cpus, q.time_limit_s)
            INTO features FROM sched.model m, sched.account a
            WHERE m.pool = in_pool AND a.pool = in_pool AND a.user_name = q.user_name;
        END IF;
        IF j.slurm_origin IS NOT NULL THEN
            PERFORM sched.number_task(in_pool, in_job_id, in_task_index, j.slurm_origin);
        END IF;
        PERFORM sched.start_attempt(in_pool, in_now, in_job_id, in_task_index,
            CASE j.kind WHEN 'gang' THEN started ELSE in_task_index END, chosen, in_estimate_s,
            j.kind, features);
        IF in_late THEN
            UPDATE sched.reservation r SET cpus = r.cpus - q.cpus, memory = r.memory - q.memory,
                resources = sched.add_resources(r.resources, q.resources, -1)
            WHERE r.pool = in_pool AND r.worker_id = (
                SELECT coalesce(w.budget_id, w.worker_id) FROM sched.worker w
                WHERE w.pool = in_pool AND w.worker_id = chosen);
        END IF;
        started := started + 1;
    END LOOP;
    IF started = 0 THEN
        RETURN;
    ELSIF started = q.tasks THEN
        DELETE FROM sched.queue x
        WHERE x.pool = in_pool AND x.job_id = in_job_id AND x.task_index = in_task_index;
    ELSE
        UPDATE sched.queue x SET tasks = x.tasks - started, queued_at = in_now
        WHERE x.pool = in_pool AND x.job_id = in_job_id AND x.task_index = in_task_index;
    END IF;
    IF j.kind = 'service' THEN
        UPDATE sched.pool p SET replica_starts = coalesce(p.replica_starts, 0) + 1 WHERE p.pool = in_pool;
    ELSIF j.kind = 'gang' THEN
        INSERT INTO sched.gang_key (pool, job_id, secret) VALUES (in_pool, in_job_id, gen_random_uuid()::text)
        ON CONFLICT (pool, job_id) DO UPDATE SET secret = EXCLUDED.secret;
        UPDATE sched.running r SET peers = (
            SELECT string_agg(concat(w.host, ':', m.port), ',' ORDER BY m.task_index)
            FROM sched.running m JOIN sched.worker w ON w.pool = in_pool AND w.worker_id = m.worker_id
            WHERE m.pool = in_pool AND m.job_id = in_job_id)
        WHERE r.pool = in_pool AND r.job_id = in_job_id;
    END IF;
    UPDATE sched.job x SET state = 'running', running = x.running + started,
                           started_at = coalesce(x.started_at, in_now)
    WHERE x.pool = in_pool AND x.job_id = in_job_id;
    IF q.is_throttled THEN
        PERFORM sched.apply_throttle(in_pool, in_job_id);
    END IF;
    UPDATE sched.account a SET cpus = a.cpus + q.cpus::int8 * started, updated_at = in_now,
                               usage_s = sched.usage(a.usage_s, a.cpus, a.updated_at, in_now)
    WHERE a.pool = in_pool AND a.user_name = q.user_name;
    UPDATE sched.pool p SET reserved_job_id = NULL WHERE p.pool = in_pool
        AND p.reserved_job_id = in_job_id AND p.reserved_task_index = in_task_index;
END
$$;

-- As sched.start_tasks, for any entry.
CREATE OR REPLACE FUNCTION sched.start_entry(
    in_pool int4, in_now timestamptz, in_alive timestamptz, in_job_id int8, in_task_index int8,
    in_estimate_s float8, in_placement text, in_shard int4, in_late bool, in_limit int4,
    OUT started int4, OUT blocked bool)
LANGUAGE plpgsql AS $$
DECLARE
    has_gangs bool;
BEGIN
    SELECT t.started, t.blocked, t.has_gangs INTO started, blocked, has_gangs
    FROM sched.start_tasks(in_pool, in_now, in_alive, in_job_id, in_task_index, in_estimate_s,
                           in_placement, in_shard, in_late, in_limit) t;
    IF has_gangs THEN
        SELECT g.started, g.blocked INTO started, blocked
        FROM sched.start_gangs(in_pool, in_now, in_alive, in_job_id, in_task_index, in_estimate_s,
                               in_placement, in_shard, in_late, in_limit) g;
    END IF;
END
$$;

-- Seconds until a running task is expected to end. Once a task outlives its estimate, its time
-- limit counts; without a limit, the end is unknown.
CREATE OR REPLACE FUNCTION sched.remaining_s(
    in_elapsed_s float8, in_estimate_s float8, in_time_limit_s float8)
RETURNS float8 LANGUAGE sql IMMUTABLE AS $$
    SELECT CASE WHEN in_estimate_s > in_elapsed_s THEN least(in_estimate_s, in_time_limit_s)
                ELSE coalesce(in_time_limit_s, 'Infinity') END - in_elapsed_s
$$;

-- Reserves workers for a queue entry, and returns the seconds until it can start. NULL: it would
-- not fit even after all tasks but the services' had ended.
CREATE OR REPLACE FUNCTION sched.reserve(
    in_pool int4, in_now timestamptz, in_alive timestamptz, in_job_id int8, in_task_index int8,
    in_shard int4)
RETURNS float8 LANGUAGE plpgsql AS $$
DECLARE
    q      record;
    r      record;
    room   int8;
    needed int8;
    taken  int8;
    wait_s float8;
BEGIN
    SELECT x.members, x.cpus, x.memory, x.resources, x.labels, x.priority,
           CASE WHEN x.is_restricted THEN sched.allowed_workers(in_pool, in_job_id, in_task_index) END AS usable
    INTO q FROM sched.queue x
    WHERE x.pool = in_pool AND x.job_id = in_job_id AND x.task_index = in_task_index;
    DELETE FROM sched.reservation v WHERE v.pool = in_pool;
    INSERT INTO sched.reservation (pool, worker_id, cpus, memory, resources)
    SELECT in_pool, coalesce(w.budget_id, w.worker_id), coalesce(m.cpus, w.free_cpus),
           coalesce(m.memory, w.free_memory),
           CASE WHEN w.budget_id IS NULL THEN w.free_resources ELSE w.resources END
    FROM sched.worker w CROSS JOIN LATERAL sched.shared_room(in_pool, w.budget_id) m
    WHERE w.pool = in_pool AND w.state = 'ready' AND w.lease_until >= in_alive
      AND (q.labels IS NULL OR w.labels @> q.labels)
      AND (in_shard IS NULL OR in_shard = ANY (w.shards))
      AND (q.usable IS NULL OR w.worker_id = ANY (q.usable))
      AND sched.slots(w.cpus, w.memory, w.resources, q.cpus, q.memory, q.resources) > 0
    ON CONFLICT DO NOTHING;
    SELECT sum(sched.slots(v.cpus, v.memory, v.resources, q.cpus, q.memory, q.resources))
    INTO room FROM sched.reservation v WHERE v.pool = in_pool;
    -- Among tasks whose end is unknown the oldest count first, so that every pass drains the same
    -- workers.
    FOR r IN SELECT coalesce(w.budget_id, w.worker_id) AS worker_id, x.cpus, x.memory, x.resources,
                 sched.remaining_s(date_part('epoch', in_now - x.started_at), x.estimate_s,
                                   x.time_limit_s) AS left_s
             FROM sched.running x
             JOIN sched.worker w ON w.pool = in_pool AND w.worker_id = x.worker_id
             WHERE x.pool = in_pool AND NOT x.is_service AND room IS NOT NULL
             ORDER BY left_s, x.started_at, x.job_id, x.task_index
    LOOP
        EXIT WHEN room >= q.members AND (r.left_s > wait_s OR wait_s = 'Infinity');
        UPDATE sched.reservation v SET cpus = v.cpus + r.cpus, memory = v.memory + r.memory,
            resources = sched.add_resources(v.resources, r.resources, 1)
        WHERE v.pool = in_pool AND v.worker_id = r.worker_id
        RETURNING room + sched.slots(v.cpus, v.memory, v.resources, q.cpus, q.memory, q.resources)
            - sched.slots(v.cpus - r.cpus, v.memory - r.memory,
                  sched.add_resources(v.resources, r.resources, -1), q.cpus, q.memory, q.resources)
        INTO taken;
        room := coalesce(taken, room);
        wait_s := r.left_s;
    END LOOP;
    -- An entry that exceeds a shared machine's budget starts once the machine is idle.
    IF room IS NULL OR q.resources ? '/spread' AND cardinality(q.usable) < q.members
    OR room < q.members AND NOT (
        EXISTS (SELECT 1 FROM sched.worker w JOIN sched.reservation v
                ON v.pool = in_pool AND v.worker_id = w.budget_id WHERE w.pool = in_pool)
        AND sched.misfit(in_pool, in_alive, q.members, q.cpus, q.memory, q.resources, q.labels)
            IS NULL)
    THEN
        RETURN NULL;
    END IF;
    needed := q.members;
    FOR r IN SELECT v.worker_id, v.cpus, v.memory, v.resources, 0::float8 AS left_s
             FROM sched.reservation v WHERE v.pool = in_pool ORDER BY v.worker_id
    LOOP
        taken := least(needed,
                       sched.slots(r.cpus, r.memory, r.resources, q.cpus, q.memory, q.resources));
        needed := needed - taken;
        IF room < q.members THEN
            UPDATE sched.reservation v SET cpus = 0, memory = 0
            WHERE v.pool = in_pool AND v.worker_id = r.worker_id;
        ELSIF taken = 0 THEN
            DELETE FROM sched.reservation v WHERE v.pool = in_pool AND v.worker_id = r.worker_id;
        ELSE
            UPDATE sched.reservation v SET cpus = v.cpus - taken * q.cpus,
                memory = v.memory - taken * q.memory,
                resources = sched.add_resources(v.resources, q.resources, -taken)
            WHERE v.pool = in_pool AND v.worker_id = r.worker_id;
        END IF;
    END LOOP;
    UPDATE sched.pool p SET reserved_job_id = in_job_id, reserved_task_index = in_task_index,
                            reserved_priority = q.priority
    WHERE p.pool = in_pool;
    RETURN greatest(wait_s, 0);
END
$$;

-- No worker that takes tasks has more free cpus than this. NULL: there is no such worker.
CREATE OR REPLACE FUNCTION sched.most_free_cpus(in_pool int4, in_alive timestamptz)
RETURNS int4 LANGUAGE plpgsql AS $$
DECLARE
    free   int4;
    budget int4;
BEGIN
    SELECT w.free_cpus, w.budget_id INTO free, budget FROM sched.worker w
    WHERE w.pool = in_pool AND w.state = 'ready' AND w.lease_until >= in_alive
    ORDER BY w.free_cpus DESC, w.worker_id DESC LIMIT 1;
    IF budget IS NULL THEN
        RETURN free;
    END IF;
    RETURN greatest(least(free, nullif(sched.shared_slots(in_pool, budget, 1, 0, NULL), 256)), (
        SELECT w.free_cpus FROM sched.worker w
        WHERE w.pool = in_pool AND w.state = 'ready' AND w.lease_until >= in_alive
          AND w.budget_id IS DISTINCT FROM budget
        ORDER BY w.free_cpus DESC, w.worker_id DESC LIMIT 1));
END
$$;

-- The pool's policy's rows, as arrays. If the policy fails, FIFO replaces it for this pass: an
-- error here would keep the workers from renewing their leases.
CREATE OR REPLACE FUNCTION sched.rank_queue(
    in_pool int4, in_now timestamptz, in_policy text,
    OUT job_ids int8[], OUT task_indexes int8[], OUT estimates float8[], OUT ranks float8[],
    OUT placements text[], OUT shards int4[])
LANGUAGE plpgsql AS $$
BEGIN
    SELECT array_agg(c.job_id), array_agg(c.task_index), array_agg(c.estimate_s),
           array_agg(c.backfill_rank), array_agg(c.placement), array_agg(c.shard)
    INTO job_ids, task_indexes, estimates, ranks, placements, shards
    FROM sched.call_policy(in_pool, in_now, in_policy) c;
EXCEPTION WHEN feature_not_supported OR OTHERS THEN
    UPDATE sched.pool p SET policy_error = SQLERRM WHERE p.pool = in_pool;
    SELECT array_agg(c.job_id ORDER BY c.priority DESC, c.job_id, c.task_index),
           array_agg(c.task_index ORDER BY c.priority DESC, c.job_id, c.task_index)
    INTO job_ids, task_indexes FROM sched.candidates(in_pool) c;
END
$$;

-- One pass over the policy's entries. Returns the number of tasks started.
CREATE OR REPLACE FUNCTION sched.dispatch_pass(in_pool int4, in_now timestamptz, in_limit int4)
RETURNS int4 LANGUAGE plpgsql AS $$
DECLARE
    p      record;
    plan   record;
    head   record;
    later  record;
    result record;
    free   int4;
    wait_s float8;
    total  int4 := 0;
BEGIN
    -- A worker that has been silent for half its lease is probably dead, and gets nothing.
    SELECT x.policy, x.reserved_job_id, x.reserved_task_index, x.has_quiet,
           in_now + make_interval(secs => least(x.lease_s / 2, 5)) AS alive
    INTO p FROM sched.pool x WHERE x.pool = in_pool;
    IF p.has_quiet AND EXISTS (SELECT 1 FROM sched.queue q WHERE q.pool = in_pool AND q.hold = '') THEN
        PERFORM sched.wake_workers(in_pool);
    END IF;
    free := sched.most_free_cpus(in_pool, p.alive);
    PERFORM 1 FROM sched.queue q
    WHERE q.pool = in_pool AND q.hold = '' AND q.lane < CASE free WHEN 0 THEN '1' ELSE 'A' END
    LIMIT 1;
    IF free IS NULL OR NOT FOUND THEN
        RETURN 0;
    END IF;
    SELECT * INTO plan FROM sched.rank_queue(in_pool, in_now, p.policy);
    FOR head IN SELECT * FROM unnest(plan.job_ids, plan.task_indexes, plan.estimates,
                                     plan.placements, plan.shards)
                    WITH ORDINALITY AS c (job_id, task_index, estimate_s, placement, shard, n)
                ORDER BY (c.job_id = p.reserved_job_id
                          AND c.task_index = p.reserved_task_index) IS NOT TRUE, c.n
    LOOP
        SELECT * INTO result FROM sched.start_entry(in_pool, in_now, p.alive, head.job_id,
            head.task_index, head.estimate_s, head.placement, head.shard, false, in_limit - total);
        total := total + result.started;
        EXIT WHEN total >= in_limit;
        CONTINUE WHEN NOT result.blocked;
        free := sched.most_free_cpus(in_pool, p.alive);
        wait_s := -1;
        FOR later IN SELECT c.*, q.cpus FROM unnest(plan.job_ids, plan.task_indexes, plan.estimates,
                         plan.ranks, plan.placements, plan.shards) WITH ORDINALITY
                         AS c (job_id, task_index, estimate_s, rank, placement, shard, n)
                     JOIN sched.queue q ON q.pool = in_pool AND q.job_id = c.job_id
                         AND q.task_index = c.task_index
                     WHERE c.n <> head.n AND q.cpus <= free ORDER BY c.rank, c.n
        LOOP
            -- The reservation is needed only if something could overtake the head.
            IF wait_s < 0 THEN
                wait_s := sched.reserve(in_pool, in_now, p.alive, head.job_id, head.task_index,
                                        head.shard);
            END IF;
            EXIT WHEN wait_s IS NULL OR total >= in_limit;
            CONTINUE WHEN later.cpus > free;
            SELECT * INTO result FROM sched.start_entry(in_pool, in_now, p.alive, later.job_id,
                later.task_index, later.estimate_s, later.placement, later.shard,
                (later.estimate_s <= wait_s AND later.estimate_s < 'Infinity') IS NOT TRUE,
                in_limit - total);
            IF result.started > 0 THEN
                total := total + result.started;
                free := sched.most_free_cpus(in_pool, p.alive);
            END IF;
        END LOOP;
        -- A head that cannot get a reservation gives its place to the next entry.
        EXIT WHEN wait_s IS NOT NULL;
    END LOOP;
    RETURN total;
END
$$;

-- Does a step of the backlog. Then starts what fits, up to 256 tasks, and returns their number. The
-- caller holds the pool's lock.
CREATE OR REPLACE FUNCTION sched.dispatch(in_pool int4, in_now timestamptz)
RETURNS int4 LANGUAGE plpgsql AS $$
DECLARE
    total int4 := 0;
    more  int4;
BEGIN
    PERFORM sched.advance_backlog(in_pool, in_now);
    LOOP
        more := sched.dispatch_pass(in_pool, in_now, 256 - total);
        total := total + more;
        EXIT WHEN more = 0 OR total >= 256;
    END LOOP;
    RETURN total;
END
$$;
