-- Changes of some tasks of a job. The callers hold the pool's lock.

-- The runs of consecutive indexes in a list of [first, last, stride]. NULL stands for all tasks.
CREATE OR REPLACE FUNCTION sched.task_ranges(in_tasks jsonb)
RETURNS TABLE (low int8, high int8) LANGUAGE plpgsql AS $$
DECLARE
    r     record;
    total int8 := 0;
BEGIN
    FOR r IN SELECT (e ->> 0)::int8 AS first, (e ->> 1)::int8 AS last,
                    coalesce((e ->> 2)::int8, 1) AS stride
             FROM jsonb_array_elements(coalesce(nullif(in_tasks, 'null'), '[[0, 1000000000000000]]')) e
    LOOP
        PERFORM sched.require(r.first >= 0 AND r.last BETWEEN r.first AND 1000000000000000
            AND r.stride >= 1, 'tasks are a list of [first, last, stride], such as [[3, 7, 1]]');
        total := total + CASE r.stride WHEN 1 THEN 1 ELSE (r.last - r.first) / r.stride + 1 END;
        PERFORM sched.require(total <= 1000, 'one call names at most 1000 runs of consecutive tasks');
        IF r.stride = 1 THEN
            RETURN QUERY SELECT r.first, r.last;
        ELSE
            RETURN QUERY SELECT i, i FROM generate_series(r.first, r.last, r.stride) i;
        END IF;
    END LOOP;
END
$$;

-- Divides the row of unstarted tasks that has indexes both below in_index and from it on.
CREATE OR REPLACE FUNCTION sched.split_tasks(
    in_pool int4, in_now timestamptz, in_job_id int8, in_index int8)
RETURNS void LANGUAGE plpgsql AS $$
DECLARE
    t     record;
    below int8;
    due   timestamptz;
BEGIN
    SELECT * INTO t FROM sched.task x WHERE x.pool = in_pool AND x.job_id = in_job_id
        AND x.task_index >= in_index ORDER BY x.task_index LIMIT 1;
    IF NOT FOUND OR t.first_index >= in_index THEN
        RETURN;
    END IF;
    below := (in_index - 1 - t.first_index) / t.stride + 1;
    INSERT INTO sched.task (pool, job_id, task_index, first_index, stride, state)
    VALUES (in_pool, in_job_id, t.first_index + (below - 1) * t.stride, t.first_index, t.stride, t.state);
    UPDATE sched.task x SET first_index = t.first_index + below * t.stride
    WHERE x.pool = in_pool AND x.job_id = in_job_id AND x.task_index = t.task_index;
    UPDATE sched.queue q SET tasks = q.tasks - below * q.members
    WHERE q.pool = in_pool AND q.job_id = in_job_id AND q.task_index = t.task_index
    RETURNING q.queued_at INTO due;
    IF FOUND THEN
        PERFORM sched.enqueue(in_pool, in_now, in_job_id, t.first_index + (below - 1) * t.stride, due);
    END IF;
END
$$;

CREATE OR REPLACE FUNCTION sched.cancel_range(
    in_pool int4, in_now timestamptz, in_job_id int8, in_low int8, in_high int8)
RETURNS void LANGUAGE plpgsql AS $$
DECLARE
    t       record;
    indexes int8[];
BEGIN
    PERFORM sched.give_orders(in_pool, in_job_id, in_low, in_high, 'cancelled', NULL);
    PERFORM sched.split_tasks(in_pool, in_now, in_job_id, in_low);
    PERFORM sched.split_tasks(in_pool, in_now, in_job_id, in_high + 1);
    WITH gone AS (
        DELETE FROM sched.queue q
        WHERE q.pool = in_pool AND q.job_id = in_job_id AND q.task_index BETWEEN in_low AND in_high
        RETURNING q.task_index)
    SELECT array_agg(g.task_index) INTO indexes FROM gone g;
    IF NOT sched.is_started_array(in_pool, in_job_id) THEN
        SELECT array_agg(x.task_index) INTO indexes FROM sched.task x
        WHERE x.pool = in_pool AND x.job_id = in_job_id AND x.task_index BETWEEN in_low AND in_high
          AND x.state IN ('waiting', 'pending');
    END IF;
    FOR t IN UPDATE sched.task x SET state = 'cancelled'
             WHERE x.pool = in_pool AND x.job_id = in_job_id AND x.task_index = ANY (indexes)
             RETURNING x.task_index, (x.task_index - x.first_index) / x.stride + 1 AS tasks
    LOOP
        UPDATE sched.job j SET cancelled = j.cancelled + t.tasks
        WHERE j.pool = in_pool AND j.job_id = in_job_id;
        PERFORM sched.advance_graph(in_pool, in_now, in_job_id, t.task_index, 'cancelled');
    END LOOP;
    IF FOUND THEN
        PERFORM sched.apply_throttle(in_pool, in_job_id);
        PERFORM sched.defer_task_followers(in_pool, in_job_id, in_low, in_high);
        PERFORM sched.update_job(in_pool, in_now, in_job_id);
    END IF;
END
$$;

-- Runs tasks again that are running or have ended. In a graph, only those that are running.
CREATE OR REPLACE FUNCTION sched.requeue_range(
    in_pool int4, in_now timestamptz, in_job_id int8, in_low int8, in_high int8)
RETURNS void LANGUAGE plpgsql AS $$
DECLARE
    j     record;
    t     record;
    total int4 := 0;
    waits bool := false;
BEGIN
    SELECT x.kind, x.cancelled_at, x.finished_at INTO j FROM sched.job x
    WHERE x.pool = in_pool AND x.job_id = in_job_id;
    PERFORM sched.require(j.cancelled_at IS NULL OR j.finished_at IS NOT NULL, 'the job is being cancelled');
    PERFORM sched.require(j.kind <> 'graph' OR j.finished_at IS NULL, 'retry a graph that has ended');
    PERFORM sched.give_orders(in_pool, in_job_id, in_low, in_high, 'requeued', NULL);
    IF j.kind = 'gang' AND j.finished_at IS NOT NULL THEN
        PERFORM sched.requeue_job(in_pool, in_now, in_job_id);
    END IF;
    PERFORM sched.split_tasks(in_pool, in_now, in_job_id, in_low);
    PERFORM sched.split_tasks(in_pool, in_now, in_job_id, in_high + 1);
    FOR t IN SELECT x.task_index, x.state, x.blockers, (x.task_index - x.first_index) / x.stride + 1 AS tasks
             FROM sched.task x
             WHERE x.pool = in_pool AND x.job_id = in_job_id AND x.task_index BETWEEN in_low AND in_high
               AND x.state IN ('succeeded', 'failed', 'cancelled', 'aborted')
               AND j.kind IN ('single', 'array') LIMIT 5001
    LOOP
        total := total + 1;
        PERFORM sched.require(total <= 5000, 'one call requeues at most 5000 tasks that have ended');
        UPDATE sched.job x SET succeeded = x.succeeded - (t.state = 'succeeded')::int4,
            failed = x.failed - (t.state = 'failed')::int4,
            cancelled = x.cancelled - (t.state = 'cancelled')::int4 * t.tasks,
            aborted = x.aborted - (t.state = 'aborted')::int4 * t.tasks, cancelled_at = NULL,
            admission = coalesce(x.admission, x.job_id)
        WHERE x.pool = in_pool AND x.job_id = in_job_id;
        UPDATE sched.task x SET state = 'waiting', failures = 0, losses = 0
        WHERE x.pool = in_pool AND x.job_id = in_job_id AND x.task_index = t.task_index;
        IF t.blockers > 0 THEN
            waits := true;
        ELSE
            PERFORM sched.enqueue(in_pool, in_now, in_job_id, t.task_index, NULL);
        END IF;
    END LOOP;
    IF waits THEN
        PERFORM sched.resolve_task_dependencies(in_pool, in_now, in_job_id);
    END IF;
    IF total > 0 THEN
        PERFORM sched.update_job(in_pool, in_now, in_job_id);
    END IF;
END
$$;
