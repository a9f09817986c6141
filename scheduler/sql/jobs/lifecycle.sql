-- The states of tasks and jobs.
--
--   waiting -> pending -> running -> succeeded, failed or cancelled
--      |          ^----------+       (a retry, or the loss of the worker)
--      +-> aborted                   (a dependency did not succeed)

-- Derives a job's state from its counters. True: it is the gang of an array, and has ended.
CREATE OR REPLACE FUNCTION sched.derive_state(in_pool int4, in_now timestamptz, in_job_id int8)
RETURNS bool LANGUAGE plpgsql AS $$
DECLARE
    outcome text;
    topic   text;
    parent  int8;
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
    WHERE j.pool = in_pool AND j.job_id = in_job_id
    RETURNING j.state, j.notify, j.array_id INTO outcome, topic, parent;
    IF outcome IN ('pending', 'running') THEN
        RETURN false;
    ELSIF topic IS NOT NULL THEN
        PERFORM sched.add_notice(in_pool, in_job_id);
    END IF;
    PERFORM sched.defer_followers(in_pool, in_job_id);
    RETURN parent IS NOT NULL;
END
$$;

-- Call this after a change of a job's counters.
CREATE OR REPLACE FUNCTION sched.update_job(in_pool int4, in_now timestamptz, in_job_id int8)
RETURNS void LANGUAGE plpgsql AS $$
BEGIN
    IF sched.derive_state(in_pool, in_now, in_job_id) THEN
        PERFORM sched.end_gang(in_pool, in_now, in_job_id);
    END IF;
END
$$;

-- Passes the outcome of a graph's task on to the tasks that follow it.
CREATE OR REPLACE FUNCTION sched.advance_graph(
    in_pool int4, in_now timestamptz, in_job_id int8, in_task_index int8, in_state text)
RETURNS void LANGUAGE plpgsql AS $$
DECLARE
    next   record;
    doomed int8[] := ARRAY[in_task_index];
    done   int4 := 0;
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
    IF in_state NOT IN ('failed', 'cancelled') THEN
        RETURN;
    END IF;
    -- The search ends at a task that no longer waits, so all calls together read each edge once.
    WHILE done < cardinality(doomed) LOOP
        done := done + 1;
        FOR next IN SELECT e.next_index FROM sched.edge e
                    WHERE e.pool = in_pool AND e.job_id = in_job_id AND e.task_index = doomed[done]
        LOOP
            UPDATE sched.task t SET state = 'aborted' WHERE t.pool = in_pool
                AND t.job_id = in_job_id AND t.task_index = next.next_index AND t.state = 'waiting';
            IF FOUND THEN
                doomed := doomed || next.next_index;
            END IF;
        END LOOP;
    END LOOP;
    UPDATE sched.job j SET aborted = j.aborted + done - 1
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
        -- The serial 0 marks an attempt that has ended; see refusals.sql.
        UPDATE sched.running x SET stop = coalesce(in_cause, x.stop), signals = r.signals,
                                   serial = CASE WHEN x.serial > 0 THEN number ELSE 0 END
        WHERE x.pool = in_pool AND x.job_id = in_job_id AND x.task_index = r.task_index;
    END LOOP;
END
$$;

-- Cancels a job, with the gangs of its tasks. False: it had ended. The caller holds the pool's lock.
CREATE OR REPLACE FUNCTION sched.cancel_job(in_pool int4, in_now timestamptz, in_job_id int8)
RETURNS bool LANGUAGE plpgsql AS $$
DECLARE
    id int8;
BEGIN
    FOREACH id IN ARRAY in_job_id || ARRAY(
        SELECT g.job_id FROM sched.job g WHERE g.pool = in_pool AND g.array_id = in_job_id
        AND g.array_id IS NOT NULL AND g.finished_at IS NULL)
    LOOP
        UPDATE sched.job j SET cancelled_at = coalesce(j.cancelled_at, in_now)
        WHERE j.pool = in_pool AND j.job_id = id AND j.finished_at IS NULL;
        IF NOT FOUND THEN
            RETURN false;
        END IF;
        PERFORM sched.drop_unstarted(in_pool, id, 'cancelled');
        PERFORM sched.stop_attempts(in_pool, id, 'cancelled');
        PERFORM sched.update_job(in_pool, in_now, id);
    END LOOP;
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
    PERFORM sched.refuse_ended_gang(in_pool, in_job_id);
    IF j.finished_at IS NULL OR j.state = 'succeeded' THEN
        RAISE EXCEPTION 'job % is %: only a failed, cancelled or aborted job can be retried',
            in_job_id, j.state USING ERRCODE = '55000';
    END IF;
    -- A dependency whose retry has been requested is queued again before this job is.
    SELECT min(d.after_job_id) INTO blocker FROM sched.dependency d
    WHERE d.pool = in_pool AND d.job_id = in_job_id AND NOT EXISTS (
        SELECT 1 FROM sched.job b CROSS JOIN LATERAL sched.outcome(in_pool, b.job_id, b.state) AS o (state)
        WHERE b.pool = in_pool AND b.job_id = d.after_job_id
          AND (o.state IN ('pending', 'running') OR sched.meets(o.state, d.kind)))
      AND NOT (sched.in_explicit_transaction() AND EXISTS (
        SELECT 1 FROM sched.request r
        WHERE r.pool = in_pool AND r.job_id = d.after_job_id AND r.action = 'retry'));
    IF blocker IS NULL AND NOT sched.in_explicit_transaction() THEN
        SELECT min(d.after_job_id) INTO blocker FROM sched.task_dependency d
        WHERE d.pool = in_pool AND d.job_id = in_job_id AND d.task_index = -1 AND d.kind = 'success'
          AND sched.state_of_task(in_pool, d.after_job_id, d.after_index)
              IN ('failed', 'cancelled', 'aborted');
    END IF;
    IF blocker IS NOT NULL THEN
        RAISE EXCEPTION 'job % runs after job %, which did not succeed', in_job_id, blocker
            USING ERRCODE = '55000', HINT = format(CASE WHEN EXISTS (
                SELECT 1 FROM sched.job b WHERE b.pool = in_pool AND b.job_id = blocker AND b.state = 'succeeded')
                THEN 'its review was dropped; run `dbos job requeue %s` first'
                ELSE 'retry job %s first' END, blocker);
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
        cancelled_at = NULL, finished_at = NULL, aborted_by = NULL,
        admission = coalesce(j.admission, j.job_id)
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
