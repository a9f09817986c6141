-- The start and the end of one attempt. The callers hold the pool's lock.

-- The next port of the pool's range that no running attempt has. NULL: all are taken.
CREATE OR REPLACE FUNCTION sched.take_port(in_pool int4) RETURNS int4 LANGUAGE plpgsql AS $$
DECLARE
    p         record;
    candidate int4;
BEGIN
    SELECT x.first_port, x.last_port - x.first_port + 1 AS ports, x.port_cursor INTO p
    FROM sched.pool x WHERE x.pool = in_pool;
    FOR i IN 1 .. p.ports LOOP
        candidate := p.first_port + (p.port_cursor + i) % p.ports;
        CONTINUE WHEN EXISTS (SELECT 1 FROM sched.running r
                              WHERE r.pool = in_pool AND r.port = candidate AND r.port IS NOT NULL);
        UPDATE sched.pool x SET port_cursor = candidate - p.first_port WHERE x.pool = in_pool;
        RETURN candidate;
    END LOOP;
    RETURN NULL;
END
$$;

-- Starts the first task of a row of sched.task on a worker. in_entry is the queue entry's index.
CREATE OR REPLACE FUNCTION sched.start_attempt(
    in_pool int4, in_now timestamptz, in_job_id int8, in_entry int8, in_task_index int8,
    in_worker_id int4, in_estimate_s float8, in_kind text, in_features float8[])
RETURNS void LANGUAGE plpgsql AS $$
DECLARE
    q      record;
    t      record;
    number int8;
BEGIN
    SELECT x.cpus, x.memory, x.resources, x.time_limit_s, x.request INTO q FROM sched.queue x
    WHERE x.pool = in_pool AND x.job_id = in_job_id AND x.task_index = in_entry;
    SELECT x.first_index, x.step, x.attempts + 1 AS attempt INTO t FROM sched.task x
    WHERE x.pool = in_pool AND x.job_id = in_job_id AND x.task_index = in_task_index;
    IF t.first_index < in_task_index THEN
        UPDATE sched.task x SET first_index = x.first_index + x.stride
        WHERE x.pool = in_pool AND x.job_id = in_job_id AND x.task_index = in_task_index;
        INSERT INTO sched.task (pool, job_id, task_index, first_index, state, attempts)
        VALUES (in_pool, in_job_id, t.first_index, t.first_index, 'running', 1);
    ELSE
        UPDATE sched.task x SET state = 'running', attempts = t.attempt
        WHERE x.pool = in_pool AND x.job_id = in_job_id AND x.task_index = in_task_index;
    END IF;
    -- S1
    UPDATE sched.worker w SET free_cpus = w.free_cpus - q.cpus,
        free_memory = w.free_memory - q.memory, tasks = w.tasks + 1, serial = w.serial + 1,
        free_resources = sched.add_resources(w.free_resources, q.resources, -1)
    WHERE w.pool = in_pool AND w.worker_id = in_worker_id RETURNING w.serial INTO number;
    INSERT INTO sched.running (pool, job_id, task_index, attempt, step, worker_id, serial,
        is_service, cpus, memory, resources, time_limit_s, estimate_s, request, features, port,
        started_at)
    VALUES (in_pool, in_job_id, t.first_index, t.attempt, t.step, in_worker_id, number,
        in_kind = 'service', q.cpus, q.memory, q.resources, q.time_limit_s, in_estimate_s,
        q.request, in_features,
        CASE WHEN in_kind IN ('service', 'gang') THEN sched.take_port(in_pool) END, in_now);
END
$$;

-- Decides what becomes of a task whose attempt has ended, and returns the task's new state.
CREATE OR REPLACE FUNCTION sched.next_state(
    in_pool int4, in_now timestamptz, in_job_id int8, in_task_index int8, in_kind text,
    in_cancelled bool, in_cause text, in_exit_code int4, in_run_s float8)
RETURNS text LANGUAGE plpgsql AS $$
DECLARE
    t       record;
    again   bool;
    outcome text;
    due     timestamptz;
BEGIN
    IF in_cause = 'exit' AND in_exit_code = 0 AND in_kind <> 'service' OR in_cause = 'released' THEN
        outcome := 'succeeded';
    ELSIF in_cancelled THEN
        outcome := 'cancelled';
    ELSIF in_cause = 'requeued' THEN
        outcome := 'pending';
    ELSIF in_cause = 'conflict' THEN
        due := sched.after_conflict(in_pool, in_now, in_job_id, in_task_index, in_run_s);
        outcome := CASE WHEN due IS NULL THEN 'failed' ELSE 'pending' END;
    ELSE
        UPDATE sched.task x SET losses = x.losses + (in_cause = 'worker_lost')::int4,
            -- A replica that has run for a minute begins its back-off anew.
            failures = CASE WHEN in_kind = 'service' AND in_run_s >= 60 THEN 0 ELSE x.failures END
                + (in_cause NOT IN ('worker_lost', 'worker_stopped', 'returned', 'gang', 'preempted'))::int4
        WHERE x.pool = in_pool AND x.job_id = in_job_id AND x.task_index = in_task_index
        RETURNING x.step, x.failures, x.losses INTO t;
        SELECT CASE WHEN in_kind = 'service' OR in_cause IN ('returned', 'gang') THEN true
                    WHEN in_cause IN ('worker_stopped', 'preempted') THEN s.requeue
                    WHEN in_cause = 'worker_lost' THEN s.requeue AND t.losses < p.losses_max
                    ELSE t.failures <= s.retries END,
               CASE WHEN in_cause NOT IN ('worker_lost', 'worker_stopped', 'returned', 'gang', 'preempted')
                    THEN in_now + make_interval(secs => (s.controls ->> 'retry_delay_s')::float8) END
        INTO again, due FROM sched.step s, sched.pool p
        WHERE s.pool = in_pool AND s.job_id = in_job_id AND s.step = t.step AND p.pool = in_pool;
        outcome := CASE WHEN again THEN 'pending' ELSE 'failed' END;
        IF in_kind = 'service' AND t.failures > 0 THEN
            due := in_now + make_interval(secs => least(1 << least(t.failures - 1, 6), 60));
        ELSIF in_kind = 'gang' AND again AND due IS NOT NULL THEN
            UPDATE sched.job j SET not_before = due WHERE j.pool = in_pool AND j.job_id = in_job_id;
        END IF;
    END IF;
    IF outcome = 'pending' AND in_kind <> 'gang' THEN
        PERFORM sched.enqueue(in_pool, in_now, in_job_id, in_task_index, due);
    ELSE
        UPDATE sched.task x SET state = outcome
        WHERE x.pool = in_pool AND x.job_id = in_job_id AND x.task_index = in_task_index;
    END IF;
    RETURN outcome;
END
$$;

-- Records the end of a worker's attempt and frees its resources. A repeated or late report changes
-- nothing.
CREATE OR REPLACE FUNCTION sched.end_attempt(
    in_pool int4, in_now timestamptz, in_worker_id int4, in_job_id int8, in_task_index int8,
    in_attempt int4, in_cause text, in_exit_code int4 DEFAULT NULL, in_signal int4 DEFAULT NULL,
    in_cpu_s float8 DEFAULT NULL, in_peak_memory int8 DEFAULT NULL, in_detail text DEFAULT NULL)
RETURNS void LANGUAGE plpgsql AS $$
DECLARE
    r        record;
    j        record;
    reason   text;
    enforced text;
    outcome  text;
    run_s    float8;
    complete bool;
    hook     text;
BEGIN
    DELETE FROM sched.running x
    WHERE x.pool = in_pool AND x.job_id = in_job_id AND x.task_index = in_task_index
      AND x.attempt = in_attempt AND x.worker_id = in_worker_id
    RETURNING x.stop, x.cpus, x.memory, x.resources, x.started_at, x.request, x.features INTO r;
    IF NOT FOUND THEN
        RETURN;
    END IF;
    -- A task that has asked for its own requeue may exit before the order arrives.
    reason := CASE WHEN in_cause = 'stopped' OR r.stop = 'requeued'
                        OR r.stop = 'released' AND in_cause IN ('returned', 'time_limit')
                   THEN coalesce(r.stop, 'worker_stopped') ELSE in_cause END;
    -- S5
    IF reason <> 'exit' THEN
        PERFORM 1 FROM sched.success s WHERE s.pool = in_pool AND s.job_id = in_job_id
            AND s.task_index = in_task_index AND s.attempt = in_attempt;
        IF FOUND THEN
            SELECT 'exit', 0, NULL::text INTO reason, in_exit_code, in_detail;
        END IF;
    END IF;
    run_s := greatest(date_part('epoch', in_now - r.started_at), 0);
    -- S1
    UPDATE sched.worker w SET free_cpus = w.free_cpus + r.cpus,
        free_memory = w.free_memory + r.memory, tasks = w.tasks - 1,
        free_resources = sched.add_resources(w.free_resources, r.resources, 1)
    WHERE w.pool = in_pool AND w.worker_id = in_worker_id RETURNING w.limits INTO enforced;
    SELECT x.kind, x.user_name, x.throttle, x.max_failures - x.failed AS failures_left,
           x.cancelled_at IS NOT NULL OR r.stop = 'cancelled' AS cancelled INTO j FROM sched.job x
    WHERE x.pool = in_pool AND x.job_id = in_job_id;
    INSERT INTO sched.attempt (pool, job_id, task_index, attempt, user_name, worker_id, cpus,
        started_at, finished_at, cause, exit_code, signal, cpu_s, peak_memory, limits, detail)
    VALUES (in_pool, in_job_id, in_task_index, in_attempt, j.user_name, in_worker_id, r.cpus,
        r.started_at, in_now, reason, in_exit_code, in_signal, in_cpu_s, in_peak_memory, enforced,
        in_detail);
    FOR hook IN SELECT h.name FROM sched.hook h WHERE h.pool = in_pool LOOP
        INSERT INTO sched.hook_call (pool, name, job_id, task_index, attempt, ended_at, due_at)
        VALUES (in_pool, hook, in_job_id, in_task_index, in_attempt, in_now, '-infinity') ON CONFLICT DO NOTHING;
    END LOOP;
    -- Only a run that the scheduler did not interrupt says how long such tasks take.
    complete := j.kind <> 'service' AND reason IN ('exit', 'signal', 'time_limit');
    UPDATE sched.account a SET cpus = a.cpus - r.cpus, updated_at = in_now,
        usage_s = sched.usage(a.usage_s, a.cpus, a.updated_at, in_now),
        previous_s = CASE WHEN complete THEN a.last_s ELSE a.previous_s END,
        last_s = CASE WHEN complete THEN run_s ELSE a.last_s END,
        last_request = CASE WHEN complete THEN r.request ELSE a.last_request END,
        mean_log_s = CASE WHEN complete THEN coalesce(
            (7 * a.mean_log_s + ln(2 + run_s)) / 8, ln(2 + run_s)) ELSE a.mean_log_s END
    WHERE a.pool = in_pool AND a.user_name = j.user_name;
    IF complete AND r.features IS NOT NULL THEN
        PERFORM sched.learn(in_pool, r.features, run_s);
    END IF;
    outcome := sched.next_state(in_pool, in_now, in_job_id, in_task_index, j.kind, j.cancelled,
                                reason, in_exit_code, run_s);
    UPDATE sched.job x SET running = x.running - 1,
        succeeded = x.succeeded + (outcome = 'succeeded')::int4,
        failed = x.failed + (outcome = 'failed')::int4,
        cancelled = x.cancelled + (outcome = 'cancelled')::int4
    WHERE x.pool = in_pool AND x.job_id = in_job_id;
    -- A conflict may have given the job a throttle.
    IF j.throttle IS NOT NULL OR reason = 'conflict' THEN
        PERFORM sched.apply_throttle(in_pool, in_job_id);
    END IF;
    IF j.kind = 'array' AND outcome <> 'pending' THEN
        PERFORM sched.defer_task_followers(in_pool, in_job_id, in_task_index, in_task_index);
    END IF;
    IF j.failures_left <= (outcome = 'failed')::int4 THEN
        PERFORM sched.drop_unstarted(in_pool, in_job_id, 'aborted')
        WHERE NOT sched.is_being_dropped(in_pool, in_job_id);
    ELSIF j.kind = 'graph' THEN
        PERFORM sched.advance_graph(in_pool, in_now, in_job_id, in_task_index, outcome);
    ELSIF j.kind = 'gang' THEN
        PERFORM sched.advance_gang(in_pool, in_now, in_job_id,
                                   outcome <> 'succeeded' AND r.stop IS NULL);
    ELSIF j.kind = 'service' THEN
        DELETE FROM sched.attempt a WHERE a.pool = in_pool AND a.job_id = in_job_id
            AND a.task_index = in_task_index AND a.attempt <= in_attempt - 100;
        UPDATE sched.pool p SET next_tick = '-infinity' WHERE p.pool = in_pool;
        PERFORM sched.retry_unfit(in_pool);
    END IF;
    PERFORM sched.update_job(in_pool, in_now, in_job_id);
END
$$;
