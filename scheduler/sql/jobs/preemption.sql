-- Preemption: a waiting entry stops preemptible tasks of lower priority, if it can then start.
--
-- The lowest priorities go first, and among them the tasks that have run least. A task that is
-- already stopping counts as gone, so an entry takes no further victims while it waits for it.

-- Returns false if the entry could not start even without all such tasks.
CREATE OR REPLACE FUNCTION sched.make_room(
    in_pool int4, in_now timestamptz, in_job_id int8, in_task_index int8)
RETURNS bool LANGUAGE plpgsql AS $$
DECLARE
    q       record;
    v       record;
    room    int8;
    gain    int8;
    victims jsonb := '[]';
    useful  jsonb := '{}';
BEGIN
    SELECT x.*, least(CASE WHEN x.members > 1 THEN x.members ELSE x.tasks END,
                      (j.throttle - j.running) * x.members, 256,
                      sched.quota_slots(in_pool, x.user_name, x.cpus)) AS wanted,
           CASE WHEN x.is_restricted THEN sched.allowed_workers(in_pool, in_job_id, in_task_index) END AS usable
    INTO q FROM sched.queue x, sched.job j WHERE j.pool = in_pool AND j.job_id = in_job_id
      AND x.pool = in_pool AND x.job_id = in_job_id AND x.task_index = in_task_index;
    -- sched.reserve fills this table again before a pass reads it.
    DELETE FROM sched.reservation r WHERE r.pool = in_pool;
    INSERT INTO sched.reservation (pool, worker_id, cpus, memory, resources)
    SELECT in_pool, coalesce(w.budget_id, w.worker_id), coalesce(m.cpus, w.free_cpus),
           coalesce(m.memory, w.free_memory), w.free_resources
    FROM sched.worker w CROSS JOIN LATERAL sched.shared_room(in_pool, w.budget_id) m
    WHERE w.pool = in_pool AND w.state = 'ready' AND w.lease_until >= in_now
      AND (q.labels IS NULL OR w.labels @> q.labels) AND (q.usable IS NULL OR w.worker_id = ANY (q.usable))
      AND sched.slots(w.cpus, w.memory, w.resources, q.cpus, q.memory, q.resources) > 0
    ON CONFLICT DO NOTHING;
    SELECT coalesce(sum(sched.slots(r.cpus, r.memory, r.resources, q.cpus, q.memory, q.resources)), 0)
    INTO room FROM sched.reservation r WHERE r.pool = in_pool;
    FOR v IN SELECT coalesce(w.budget_id, w.worker_id) AS machine, x.job_id, x.task_index, x.cpus,
                    x.memory, x.resources, j.kind
             FROM sched.running x JOIN sched.job j ON j.pool = in_pool AND j.job_id = x.job_id
             JOIN sched.worker w ON w.pool = in_pool AND w.worker_id = x.worker_id
             WHERE x.pool = in_pool AND (x.stop IS NOT NULL OR j.preemptible AND j.priority < q.priority)
             ORDER BY x.stop IS NULL, j.priority, x.started_at DESC, x.job_id DESC, x.task_index DESC
    LOOP
        EXIT WHEN room >= q.wanted;
        UPDATE sched.reservation r SET cpus = r.cpus + v.cpus, memory = r.memory + v.memory,
            resources = sched.add_resources(r.resources, v.resources, 1)
        WHERE r.pool = in_pool AND r.worker_id = v.machine
        RETURNING sched.slots(r.cpus, r.memory, r.resources, q.cpus, q.memory, q.resources)
            - sched.slots(r.cpus - v.cpus, r.memory - v.memory,
                  sched.add_resources(r.resources, v.resources, -1), q.cpus, q.memory, q.resources)
        INTO gain;
        CONTINUE WHEN NOT FOUND;
        victims := victims || jsonb_build_array(jsonb_build_array(v.machine, v.job_id,
            CASE WHEN v.kind <> 'gang' THEN v.task_index END));
        IF gain > 0 THEN
            room := room + gain;
            useful := useful || jsonb_build_object(v.machine::text, jsonb_array_length(victims));
        END IF;
    END LOOP;
    IF least(room, q.wanted) < q.members THEN
        RETURN false;
    END IF;
    PERFORM sched.give_orders(in_pool, (e ->> 1)::int8, coalesce((e ->> 2)::int8, 0),
                              coalesce((e ->> 2)::int8, 255), 'preempted', NULL)
    FROM jsonb_array_elements(victims) WITH ORDINALITY AS x (e, n) WHERE n <= (useful ->> (e ->> 0))::int8;
    -- Whatever the policy is, the room goes to this entry.
    UPDATE sched.pool p SET reserved_job_id = in_job_id, reserved_task_index = in_task_index,
                            reserved_priority = q.priority
    WHERE p.pool = in_pool AND useful <> '{}';
    RETURN true;
END
$$;

-- Makes room for one entry. The caller holds the pool's lock.
--
-- A call tries eight entries. If none of them can start, the next call goes on behind them. Of the
-- entries with equal needs only the first counts, because the others could stop no more tasks.
CREATE OR REPLACE FUNCTION sched.preempt(in_pool int4, in_now timestamptz)
RETURNS void LANGUAGE plpgsql AS $$
DECLARE
    lowest  int4;
    skipped int4;
    failed  int4 := 0;
    c       record;
BEGIN
    SELECT j.priority INTO lowest FROM sched.job j
    WHERE j.pool = in_pool AND j.preemptible AND j.state = 'running' ORDER BY j.priority LIMIT 1;
    IF NOT FOUND THEN
        RETURN;
    END IF;
    SELECT p.preempt_offset INTO skipped FROM sched.pool p WHERE p.pool = in_pool;
    FOR c IN SELECT e.job_id, e.task_index FROM (
                 SELECT DISTINCT ON (q.lane, q.cpus, q.memory, q.members) q.job_id, q.task_index, q.priority
                 FROM sched.candidates(in_pool) x
                 JOIN sched.queue q ON q.pool = in_pool AND q.job_id = x.job_id AND q.task_index = x.task_index
                 WHERE x.priority > lowest
                 ORDER BY q.lane, q.cpus, q.memory, q.members, q.priority DESC, q.job_id, q.task_index) e
             ORDER BY e.priority DESC, e.job_id, e.task_index OFFSET skipped LIMIT 8
    LOOP
        EXIT WHEN sched.make_room(in_pool, in_now, c.job_id, c.task_index);
        failed := failed + 1;
    END LOOP;
    UPDATE sched.pool p SET preempt_offset = CASE failed WHEN 8 THEN skipped + 8 ELSE 0 END
    WHERE p.pool = in_pool;
END
$$;
