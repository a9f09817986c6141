-- The states of tasks and jobs.
--
--   waiting -> pending -> running -> succeeded, failed or cancelled
--      |          ^----------+       (a retry, or the loss of the worker)
--      +-> aborted                   (a dependency did not succeed)

-- Makes one row of sched.task pending, and queues it for in_at or later. For a gang, task 0 stands
-- for all members.
CREATE OR REPLACE FUNCTION sched.enqueue(
    in_pool int4, in_now timestamptz, in_job_id int8, in_task_index int8, in_at timestamptz)
RETURNS void LANGUAGE plpgsql AS $$
DECLARE
    t     record;
    j     record;
    s     record;
    needs jsonb;
BEGIN
    UPDATE sched.task x SET state = 'pending'
    WHERE x.pool = in_pool AND x.job_id = in_job_id AND x.task_index = in_task_index
    RETURNING x.step, x.losses, (x.task_index - x.first_index) / x.stride + 1 AS tasks INTO t;
    SELECT * INTO j FROM sched.job x WHERE x.pool = in_pool AND x.job_id = in_job_id;
    SELECT x.name, x.cpus, x.memory, x.resources, x.labels, x.time_limit_s, x.controls,
           x.controls ?| ARRAY['workers', 'exclude', 'spread', 'placement'] AS is_restricted
    INTO s FROM sched.step x
    WHERE x.pool = in_pool AND x.job_id = in_job_id AND x.step = t.step;
    needs := s.resources;
    -- Each worker has one unit of "quarantine". It separates a task that kills its workers from the
    -- tasks that were lost beside it, so that only the culprit reaches losses_max.
    IF t.losses >= 2 AND j.kind NOT IN ('gang', 'service') THEN
        needs := coalesce(needs, '{}') || '{"quarantine": 1}';
    END IF;
    IF j.kind = 'gang' AND s.controls ? 'spread' THEN
        needs := coalesce(needs, '{}') || '{"/spread": 0}';
    END IF;
    INSERT INTO sched.queue (pool, job_id, task_index, hold, lane, priority, user_name, request,
        tasks, members, cpus, memory, resources, labels, shard, time_limit_s, queued_at, is_restricted)
    VALUES (in_pool, in_job_id, in_task_index,
        CASE WHEN j.held THEN 'user' WHEN in_at > in_now THEN 'time' ELSE '' END,
        -- The lanes of entries without cpus sort below '1'.
        ceil(ln(s.cpus + 1::float8) / ln(2::float8))::int4 || '/' || md5(concat_ws('/',
            ceil(ln(s.memory + 1::float8)), needs, s.labels, 's' || j.shard,
            CASE j.kind WHEN 'gang' THEN 'g' || ceil(ln(j.tasks::float8) / ln(2::float8)) END,
            s.controls -> 'workers', s.controls -> 'exclude', s.controls -> 'placement',
            CASE WHEN j.throttle IS NOT NULL THEN j.job_id END, j.user_name)),
        j.priority, j.user_name,
        format('%s/%s/%s', s.cpus, s.time_limit_s, coalesce(s.name, j.name)),
        CASE j.kind WHEN 'gang' THEN j.tasks ELSE t.tasks END,
        CASE j.kind WHEN 'gang' THEN j.tasks ELSE 1 END,
        s.cpus, s.memory, needs, s.labels, j.shard, s.time_limit_s, greatest(in_at, in_now),
        s.is_restricted);
    UPDATE sched.pool p SET reserved_job_id = NULL
    WHERE p.pool = in_pool AND p.reserved_job_id IS NOT NULL AND p.reserved_priority < j.priority;
END
$$;

-- Queues the waiting tasks of a job whose dependencies are met, or aborts the job if one of
-- them has ended otherwise.
CREATE OR REPLACE FUNCTION sched.release_job(in_pool int4, in_now timestamptz, in_job_id int8)
RETURNS void LANGUAGE plpgsql AS $$
DECLARE
    doomed bool;
BEGIN
    SELECT bool_or(NOT EXISTS (SELECT 1 FROM sched.job b WHERE b.pool = in_pool
                               AND b.job_id = d.after_job_id AND b.finished_at IS NULL))
    INTO doomed FROM sched.dependency d WHERE d.pool = in_pool AND d.job_id = in_job_id;
    IF doomed THEN
        PERFORM sched.abort_jobs(in_pool, in_now, ARRAY[in_job_id]);
    ELSIF doomed IS NULL THEN
        PERFORM sched.queue_ready(in_pool, in_now, in_job_id);
    END IF;
END
$$;

-- As sched.release_job, for a job without dependencies.
CREATE OR REPLACE FUNCTION sched.queue_ready(in_pool int4, in_now timestamptz, in_job_id int8)
RETURNS void LANGUAGE plpgsql AS $$
DECLARE
    j     record;
    ready int8;
BEGIN
    SELECT x.kind, x.not_before INTO j FROM sched.job x
    WHERE x.pool = in_pool AND x.job_id = in_job_id AND x.finished_at IS NULL;
    IF NOT FOUND THEN
        RETURN;
    ELSIF j.kind = 'gang' THEN
        UPDATE sched.task t SET state = 'pending' WHERE t.pool = in_pool AND t.job_id = in_job_id;
        PERFORM sched.enqueue(in_pool, in_now, in_job_id, 0, j.not_before);
    ELSE
        FOR ready IN SELECT t.task_index FROM sched.task t WHERE t.pool = in_pool
                     AND t.job_id = in_job_id AND t.state = 'waiting' AND t.blockers = 0
        LOOP
            PERFORM sched.enqueue(in_pool, in_now, in_job_id, ready, j.not_before);
        END LOOP;
    END IF;
END
$$;

-- True if a job that has ended in this state meets a dependency of this kind.
CREATE OR REPLACE FUNCTION sched.meets(in_state text, in_kind text)
RETURNS bool LANGUAGE sql IMMUTABLE AS $$
    SELECT CASE in_kind WHEN 'end' THEN true WHEN 'failure' THEN in_state <> 'succeeded'
                        ELSE in_state = 'succeeded' END
$$;

-- Removes the dependencies that some ended jobs meet, and queues the jobs that have no other.
CREATE OR REPLACE FUNCTION sched.release_followers(
    in_pool int4, in_now timestamptz, in_job_ids int8[], in_state text)
RETURNS void LANGUAGE plpgsql AS $$
DECLARE
    follower int8;
BEGIN
    FOR follower IN WITH met AS (
        DELETE FROM sched.dependency d WHERE d.pool = in_pool AND d.after_job_id = ANY (in_job_ids)
        AND sched.meets(in_state, d.kind) RETURNING d.job_id) SELECT DISTINCT m.job_id FROM met m
    LOOP
        PERFORM 1 FROM sched.dependency d WHERE d.pool = in_pool AND d.job_id = follower LIMIT 1;
        IF NOT FOUND THEN
            PERFORM sched.queue_ready(in_pool, in_now, follower);
        END IF;
    END LOOP;
END
$$;

-- Aborts jobs that have not begun, and all jobs that need their success.
CREATE OR REPLACE FUNCTION sched.abort_jobs(in_pool int4, in_now timestamptz, in_job_ids int8[])
RETURNS void LANGUAGE plpgsql AS $$
DECLARE
    ids int8[] := in_job_ids;
BEGIN
    WHILE ids IS NOT NULL LOOP
        WITH hit AS (
            UPDATE sched.job j SET state = 'aborted', aborted = j.tasks - j.cancelled,
                finished_at = in_now,
                aborted_by = (
                    SELECT min(d.after_job_id) FROM sched.dependency d
                    WHERE d.pool = in_pool AND d.job_id = j.job_id AND NOT EXISTS (
                        SELECT 1 FROM sched.job b WHERE b.pool = in_pool
                        AND b.job_id = d.after_job_id AND b.finished_at IS NULL))
            WHERE j.pool = in_pool AND j.job_id = ANY (ids) AND j.finished_at IS NULL
            RETURNING j.job_id)
        SELECT array_agg(h.job_id) INTO ids FROM hit h;
        EXIT WHEN ids IS NULL;
        UPDATE sched.task t SET state = 'aborted'
        WHERE t.pool = in_pool AND t.job_id = ANY (ids) AND t.state <> 'cancelled';
        PERFORM sched.add_notice(in_pool, id) FROM unnest(ids) id;
        PERFORM sched.release_followers(in_pool, in_now, ids, 'aborted');
        SELECT array_agg(DISTINCT d.job_id) INTO ids FROM sched.dependency d
        WHERE d.pool = in_pool AND d.after_job_id = ANY (ids);
    END LOOP;
END
$$;

-- Derives a job's state from its counters. A job that ends releases or aborts those that follow.
CREATE OR REPLACE FUNCTION sched.update_job(in_pool int4, in_now timestamptz, in_job_id int8)
RETURNS void LANGUAGE plpgsql AS $$
DECLARE
    outcome text;
    topic   text;
BEGIN
    UPDATE sched.job j SET
        state = CASE
            WHEN j.running > 0 THEN 'running'
            WHEN j.succeeded + j.failed + j.cancelled + j.aborted < j.tasks THEN 'pending'
            WHEN j.succeeded = j.tasks THEN 'succeeded'
            WHEN j.cancelled > 0 THEN 'cancelled'
            WHEN j.failed > 0 THEN 'failed'
            ELSE 'aborted' END,
        finished_at = CASE WHEN j.succeeded + j.failed + j.cancelled + j.aborted = j.tasks
                           THEN in_now END
    WHERE j.pool = in_pool AND j.job_id = in_job_id RETURNING j.state, j.notify INTO outcome, topic;
    IF outcome IN ('pending', 'running') THEN
        RETURN;
    ELSIF topic IS NOT NULL THEN
        PERFORM sched.add_notice(in_pool, in_job_id);
    END IF;
    PERFORM 1 FROM sched.dependency d WHERE d.pool = in_pool AND d.after_job_id = in_job_id LIMIT 1;
    IF FOUND THEN
        PERFORM sched.release_followers(in_pool, in_now, ARRAY[in_job_id], outcome);
        PERFORM sched.abort_jobs(in_pool, in_now, (
            SELECT array_agg(d.job_id) FROM sched.dependency d
            WHERE d.pool = in_pool AND d.after_job_id = in_job_id));
    END IF;
END
$$;

-- Passes the outcome of a graph's task on to the tasks that follow it.
CREATE OR REPLACE FUNCTION sched.advance_graph(
    in_pool int4, in_now timestamptz, in_job_id int8, in_task_index int8, in_state text)
RETURNS void LANGUAGE plpgsql AS $$
DECLARE
    next   record;
    link   record;
    doomed bool[];
    hits   int8;
BEGIN
    IF in_state = 'succeeded' THEN
        FOR next IN UPDATE sched.task t SET blockers = t.blockers - 1
                    WHERE t.pool = in_pool AND t.job_id = in_job_id AND t.task_index IN (
                        SELECT e.next_index FROM sched.edge e WHERE e.pool = in_pool
                        AND e.job_id = in_job_id AND e.task_index = in_task_index)
                    RETURNING t.task_index, t.blockers, t.state
        LOOP
            IF next.blockers = 0 AND next.state = 'waiting' THEN
                PERFORM sched.enqueue(in_pool, in_now, in_job_id, next.task_index, NULL);
            END IF;
        END LOOP;
    END IF;
    IF in_state NOT IN ('failed', 'cancelled') OR NOT EXISTS (
        SELECT 1 FROM sched.edge e
        WHERE e.pool = in_pool AND e.job_id = in_job_id AND e.task_index = in_task_index)
    THEN
        RETURN;
    END IF;
    -- Edges lead from lower to higher indexes, so one pass in that order finds all that follows.
    SELECT array_fill(false, ARRAY[j.tasks::int4]) INTO doomed FROM sched.job j
    WHERE j.pool = in_pool AND j.job_id = in_job_id;
    FOR link IN SELECT e.task_index::int4 AS before, e.next_index::int4 AS after FROM sched.edge e
                WHERE e.pool = in_pool AND e.job_id = in_job_id AND e.task_index >= in_task_index
                ORDER BY e.task_index
    LOOP
        IF (link.before = in_task_index OR doomed[link.before + 1]) AND NOT doomed[link.after + 1]
        THEN
            doomed[link.after + 1] := true;
        END IF;
    END LOOP;
    UPDATE sched.task t SET state = 'aborted' WHERE t.pool = in_pool AND t.job_id = in_job_id
        AND t.state = 'waiting' AND doomed[t.task_index::int4 + 1];
    GET DIAGNOSTICS hits = ROW_COUNT;
    UPDATE sched.job j SET aborted = j.aborted + hits
    WHERE j.pool = in_pool AND j.job_id = in_job_id;
END
$$;

-- A gang member that does not succeed stops the others. When the last has ended, the gang starts
-- again as a whole, unless a member has failed for good or the job is cancelled.
CREATE OR REPLACE FUNCTION sched.advance_gang(
    in_pool int4, in_now timestamptz, in_job_id int8, in_stop_others bool)
RETURNS void LANGUAGE plpgsql AS $$
DECLARE
    j       record;
    rest    int8;
    excused bool;
BEGIN
    IF in_stop_others THEN
        PERFORM sched.stop_attempts(in_pool, in_job_id, 'gang');
    ELSIF EXISTS (SELECT 1 FROM sched.step s, sched.task t
                  WHERE s.pool = in_pool AND s.job_id = in_job_id AND s.step = 0 AND s.controls ? 'steps'
                    AND t.pool = in_pool AND t.job_id = in_job_id AND t.task_index = 0
                    AND t.state = 'succeeded')
    THEN
        -- The other members only serve the steps of the first.
        PERFORM sched.stop_attempts(in_pool, in_job_id, 'released');
    END IF;
    SELECT * INTO j FROM sched.job x WHERE x.pool = in_pool AND x.job_id = in_job_id;
    rest := j.tasks - j.succeeded - j.failed - j.cancelled;
    IF j.running > 0 OR rest = 0 THEN
        RETURN;
    END IF;
    -- Members that talk to each other fail when a peer's worker goes. That is not their failure.
    SELECT bool_and(t.state = 'pending') INTO excused FROM sched.task t, sched.attempt a
    WHERE t.pool = in_pool AND t.job_id = in_job_id AND a.pool = in_pool AND a.job_id = in_job_id
      AND a.task_index = t.task_index AND a.attempt = t.attempts
      AND a.cause IN ('worker_lost', 'worker_stopped', 'preempted', 'requeued');
    UPDATE sched.task t SET failures = t.failures - 1
    WHERE excused AND t.pool = in_pool AND t.job_id = in_job_id AND t.state <> 'succeeded'
      AND EXISTS (SELECT 1 FROM sched.attempt a WHERE a.pool = in_pool AND a.job_id = in_job_id
                  AND a.task_index = t.task_index AND a.attempt = t.attempts
                  AND a.cause NOT IN ('worker_lost', 'worker_stopped', 'returned', 'gang',
                                      'preempted', 'requeued'));
    IF (j.failed = 0 OR excused) AND j.cancelled_at IS NULL THEN
        UPDATE sched.job x SET succeeded = 0, failed = 0
        WHERE x.pool = in_pool AND x.job_id = in_job_id;
        PERFORM sched.release_job(in_pool, in_now, in_job_id);
    ELSE
        UPDATE sched.task t SET state = 'aborted'
        WHERE t.pool = in_pool AND t.job_id = in_job_id AND t.state = 'pending';
        UPDATE sched.job x SET aborted = rest WHERE x.pool = in_pool AND x.job_id = in_job_id;
    END IF;
END
$$;

-- Orders the workers to stop a job's running attempts. They stay running until a worker reports.
CREATE OR REPLACE FUNCTION sched.stop_attempts(in_pool int4, in_job_id int8, in_cause text)
RETURNS void LANGUAGE plpgsql AS $$
BEGIN
    PERFORM sched.give_orders(in_pool, in_job_id, 0, 9223372036854775807, in_cause, NULL);
END
$$;

-- Makes the workers read their orders for a range of running tasks again, perhaps with a cause to
-- stop or with a further signal. A cancel replaces any other cause.
CREATE OR REPLACE FUNCTION sched.give_orders(
    in_pool int4, in_job_id int8, in_low int8, in_high int8, in_cause text, in_signal jsonb)
RETURNS void LANGUAGE plpgsql AS $$
DECLARE
    r      record;
    number int8;
BEGIN
    FOR r IN SELECT x.task_index, x.worker_id, x.signals FROM sched.running x
             WHERE x.pool = in_pool AND x.job_id = in_job_id AND x.task_index BETWEEN in_low AND in_high
               AND (x.stop IS NULL OR in_signal IS NOT NULL
                    OR in_cause = 'cancelled' AND x.stop IN ('preempted', 'requeued'))
    LOOP
        IF in_signal IS NOT NULL THEN
            r.signals := coalesce(r.signals, '[]') || jsonb_build_array(in_signal);
            PERFORM sched.require(jsonb_array_length(r.signals) <= 1000,
                'an attempt takes at most 1000 signals');
        END IF;
        UPDATE sched.worker w SET serial = w.serial + 1
        WHERE w.pool = in_pool AND w.worker_id = r.worker_id RETURNING w.serial INTO number;
        UPDATE sched.running x SET stop = coalesce(in_cause, x.stop), serial = number, signals = r.signals
        WHERE x.pool = in_pool AND x.job_id = in_job_id AND x.task_index = r.task_index;
    END LOOP;
END
$$;

-- Cancels a job. False: it had ended. The caller holds the pool's lock.
CREATE OR REPLACE FUNCTION sched.cancel_job(in_pool int4, in_now timestamptz, in_job_id int8)
RETURNS bool LANGUAGE plpgsql AS $$
DECLARE
    unstarted int8;
    queued    int8[];
    dropped   int8;
BEGIN
    UPDATE sched.job j SET cancelled_at = coalesce(j.cancelled_at, in_now),
                           cancelled = j.tasks - j.running - j.succeeded - j.failed - j.aborted
    WHERE j.pool = in_pool AND j.job_id = in_job_id AND j.finished_at IS NULL
    RETURNING j.cancelled INTO unstarted;
    IF NOT FOUND THEN
        RETURN false;
    END IF;
    WITH gone AS (DELETE FROM sched.queue q WHERE q.pool = in_pool AND q.job_id = in_job_id
                  RETURNING q.task_index, q.tasks / q.members AS tasks)
    SELECT array_agg(g.task_index), coalesce(sum(g.tasks), 0) INTO queued, dropped FROM gone g;
    UPDATE sched.task t SET state = 'cancelled'
    WHERE t.pool = in_pool AND t.job_id = in_job_id AND t.task_index = ANY (queued);
    -- The queue accounts for all unstarted tasks of an array that has begun, so its rows, which may
    -- be millions, are not scanned.
    IF dropped < unstarted AND NOT EXISTS (
        SELECT 1 FROM sched.job j WHERE j.pool = in_pool AND j.job_id = in_job_id
        AND j.kind = 'array' AND j.started_at IS NOT NULL)
    THEN
        UPDATE sched.task t SET state = 'cancelled'
        WHERE t.pool = in_pool AND t.job_id = in_job_id AND t.state IN ('waiting', 'pending');
    END IF;
    UPDATE sched.pool p SET reserved_job_id = NULL
    WHERE p.pool = in_pool AND p.reserved_job_id = in_job_id;
    PERFORM sched.stop_attempts(in_pool, in_job_id, 'cancelled');
    PERFORM sched.update_job(in_pool, in_now, in_job_id);
    RETURN true;
END
$$;

-- Cancels a job, or in an explicit transaction requests that. False: it had ended.
CREATE OR REPLACE FUNCTION sched.stop_job(in_pool int4, in_job_id int8)
RETURNS bool LANGUAGE plpgsql AS $$
DECLARE
    at_time timestamptz;
    active  bool;
BEGIN
    PERFORM sched.require_job(in_pool, in_job_id);
    IF sched.in_explicit_transaction() THEN
        PERFORM sched.add_request(in_pool, in_job_id, 'cancel', NULL);
        RETURN EXISTS (SELECT 1 FROM sched.job j
                       WHERE j.pool = in_pool AND j.job_id = in_job_id AND j.finished_at IS NULL);
    END IF;
    at_time := sched.lock_pool(in_pool);
    PERFORM sched.apply_requests(in_pool, at_time, in_job_id);
    active := sched.cancel_job(in_pool, at_time, in_job_id);
    PERFORM sched.dispatch(in_pool, at_time);
    RETURN active;
END
$$;

-- Refuses a job that cannot be retried. Returns the number of tasks that would run again.
CREATE OR REPLACE FUNCTION sched.check_retry(in_pool int4, in_job_id int8)
RETURNS int8 LANGUAGE plpgsql AS $$
DECLARE
    j       record;
    blocker int8;
BEGIN
    PERFORM sched.require_job(in_pool, in_job_id);
    SELECT * INTO j FROM sched.job x WHERE x.pool = in_pool AND x.job_id = in_job_id;
    PERFORM sched.require(j.kind <> 'service', 'a service restarts its replicas by itself');
    IF j.finished_at IS NULL OR j.state = 'succeeded' THEN
        RAISE EXCEPTION 'job % is %: only a failed, cancelled or aborted job can be retried',
            in_job_id, j.state USING ERRCODE = '55000';
    END IF;
    -- A dependency whose retry has been requested is queued again before this job is.
    SELECT min(d.after_job_id) INTO blocker FROM sched.dependency d
    WHERE d.pool = in_pool AND d.job_id = in_job_id AND NOT EXISTS (
        SELECT 1 FROM sched.job b
        WHERE b.pool = in_pool AND b.job_id = d.after_job_id AND b.finished_at IS NULL)
      AND NOT (sched.in_explicit_transaction() AND EXISTS (
        SELECT 1 FROM sched.request r
        WHERE r.pool = in_pool AND r.job_id = d.after_job_id AND r.action = 'retry'));
    IF blocker IS NOT NULL THEN
        RAISE EXCEPTION 'job % runs after job %, which did not succeed', in_job_id, blocker
            USING ERRCODE = '55000', HINT = format('retry job %s first', blocker);
    END IF;
    -- The pool is locked while these rows are rewritten.
    PERFORM sched.require(j.failed <= 5000 AND j.succeeded <= 200000,
        'a job with more than 5000 failed or 200000 finished tasks cannot be retried; '
        || 'submit its remaining indexes as a new array');
    RETURN j.tasks - CASE j.kind WHEN 'gang' THEN 0 ELSE j.succeeded END;
END
$$;

-- Queues the tasks of an ended job again that did not succeed; of a gang, all. The caller holds the
-- pool's lock.
CREATE OR REPLACE FUNCTION sched.requeue_job(in_pool int4, in_now timestamptz, in_job_id int8)
RETURNS void LANGUAGE plpgsql AS $$
DECLARE
    is_gang bool;
BEGIN
    UPDATE sched.job j SET state = 'pending', failed = 0, cancelled = 0, aborted = 0,
        succeeded = CASE j.kind WHEN 'gang' THEN 0 ELSE j.succeeded END,
        cancelled_at = NULL, finished_at = NULL, aborted_by = NULL
    WHERE j.pool = in_pool AND j.job_id = in_job_id RETURNING j.kind = 'gang' INTO is_gang;
    UPDATE sched.task t SET state = 'waiting', failures = 0, losses = 0
    WHERE t.pool = in_pool AND t.job_id = in_job_id AND (t.state <> 'succeeded' OR is_gang);
    PERFORM sched.release_job(in_pool, in_now, in_job_id);
END
$$;

-- Retries a job, or in an explicit transaction requests that. Returns the number of its tasks that
-- run again.
CREATE OR REPLACE FUNCTION sched.retry_job(in_pool int4, in_job_id int8)
RETURNS int8 LANGUAGE plpgsql AS $$
DECLARE
    at_time timestamptz;
    tasks   int8;
BEGIN
    PERFORM sched.check_starter(in_pool, in_job_id);
    IF sched.in_explicit_transaction() THEN
        tasks := sched.check_retry(in_pool, in_job_id);
        PERFORM sched.add_request(in_pool, in_job_id, 'retry', NULL);
        RETURN tasks;
    END IF;
    at_time := sched.lock_pool(in_pool);
    -- The requests may include the retry of a job that this one runs after.
    PERFORM sched.apply_requests(in_pool, at_time, NULL);
    PERFORM sched.apply_requests(in_pool, at_time, in_job_id);
    tasks := sched.check_retry(in_pool, in_job_id);
    PERFORM sched.requeue_job(in_pool, at_time, in_job_id);
    PERFORM sched.dispatch(in_pool, at_time);
    RETURN tasks;
END
$$;

-- Waits up to in_wait_s seconds for a job to end, and returns its state.
CREATE OR REPLACE FUNCTION sched.wait(in_pool int4, in_job_id int8, in_wait_s float8)
RETURNS text LANGUAGE plpgsql AS $$
DECLARE
    current text;
BEGIN
    LOOP
        SELECT j.state INTO current FROM sched.job j
        WHERE j.pool = in_pool AND j.job_id = in_job_id AND NOT j.expired;
        IF NOT FOUND THEN
            RAISE EXCEPTION 'there is no job %', in_job_id USING ERRCODE = 'P0002';
        END IF;
        IF current NOT IN ('pending', 'running') THEN
            RETURN current;
        ELSIF wait_for_change(in_wait_s) IS NOT TRUE THEN
            RETURN current;
        END IF;
    END LOOP;
END
$$;
