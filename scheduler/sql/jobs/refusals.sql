-- Errors in sched.sync, as from a user's constraint or trigger on a table of the scheduler.
--
-- The sync then does each of its parts alone, and records those that fail in sched.refusal, which
-- dbos.problems reads. The end of an attempt waits there until the database accepts it. That attempt
-- still counts as running, so its task does not run again (S2). It holds no resources, and its
-- serial is 0, so its worker gets no further order about it.

-- Records an error that has nothing to repeat. A worker calls this if its whole sync has failed.
CREATE OR REPLACE FUNCTION sched.note_error(in_pool int4, in_worker_id int4, in_error text)
RETURNS void LANGUAGE plpgsql AS $$
BEGIN
    INSERT INTO sched.refusal (pool, worker_id, job_id, task_index, error, failed_at)
    VALUES (in_pool, in_worker_id, 0, 0, left(in_error, 1000), clock_timestamp())
    ON CONFLICT (pool, worker_id, job_id, task_index)
    DO UPDATE SET error = excluded.error, failed_at = excluded.failed_at;
END
$$;

-- Applies one event. Returns NULL, or the error that has undone it.
CREATE OR REPLACE FUNCTION sched.try_event(
    in_pool int4, in_now timestamptz, in_worker_id int4, in_event jsonb)
RETURNS text LANGUAGE plpgsql AS $$
BEGIN
    PERFORM sched.apply_events(in_pool, in_now, in_worker_id, jsonb_build_array(in_event));
    RETURN NULL;
EXCEPTION WHEN feature_not_supported OR OTHERS THEN
    RETURN left(SQLERRM, 1000);
END
$$;

-- Applies one event, or records that it was refused. The caller holds the pool's lock.
CREATE OR REPLACE FUNCTION sched.apply_or_defer(
    in_pool int4, in_now timestamptz, in_worker_id int4, in_event jsonb)
RETURNS void LANGUAGE plpgsql AS $$
DECLARE
    problem text := sched.try_event(in_pool, in_now, in_worker_id, in_event);
    r       record;
BEGIN
    IF problem IS NULL THEN
        RETURN;
    ELSIF in_event ->> 'cause' IS NULL THEN
        PERFORM sched.note_error(in_pool, in_worker_id, problem);
        RETURN;
    END IF;
    SELECT x.job_id, x.task_index, x.cpus, x.memory, x.resources INTO r FROM sched.running x
    WHERE x.pool = in_pool AND x.job_id = (in_event ->> 'job_id')::int8
      AND x.task_index = (in_event ->> 'task_index')::int8 AND x.serial > 0;
    IF NOT FOUND THEN
        RETURN;  -- The worker has repeated its report.
    END IF;
    DELETE FROM sched.refusal f WHERE f.pool = in_pool AND f.worker_id = in_worker_id
        AND f.job_id = r.job_id AND f.task_index = r.task_index;
    INSERT INTO sched.refusal (pool, worker_id, job_id, task_index, error, failed_at, report,
                               ended_at, cpus)
    VALUES (in_pool, in_worker_id, r.job_id, r.task_index, problem, in_now, in_event, in_now, r.cpus);
    -- S1
    UPDATE sched.running x SET serial = 0, cpus = 0, memory = 0, resources = NULL, healthy = false
    WHERE x.pool = in_pool AND x.job_id = r.job_id AND x.task_index = r.task_index;
    UPDATE sched.worker w SET free_cpus = w.free_cpus + r.cpus, free_memory = w.free_memory + r.memory,
        free_resources = sched.add_resources(w.free_resources, r.resources, 1)
    WHERE w.pool = in_pool AND w.worker_id = in_worker_id;
    UPDATE sched.account a SET cpus = a.cpus - r.cpus, updated_at = in_now,
        usage_s = sched.usage(a.usage_s, a.cpus, a.updated_at, in_now)
    WHERE a.pool = in_pool AND a.user_name = (
        SELECT j.user_name FROM sched.job j WHERE j.pool = in_pool AND j.job_id = r.job_id);
END
$$;

-- Tries one waiting end again. If the attempt is being stopped, as after a cancel, it may end
-- without its report.
CREATE OR REPLACE FUNCTION sched.retry_end(
    in_pool int4, in_now timestamptz, in_worker_id int4, in_job_id int8, in_task_index int8)
RETURNS void LANGUAGE plpgsql AS $$
DECLARE
    f       record;
    problem text;
BEGIN
    SELECT x.report, x.ended_at, x.cpus, (x.report ->> 'attempt')::int4 AS attempt INTO f
    FROM sched.refusal x WHERE x.pool = in_pool AND x.worker_id = in_worker_id
        AND x.job_id = in_job_id AND x.task_index = in_task_index;
    problem := sched.try_event(in_pool, in_now, in_worker_id, f.report);
    IF problem IS NOT NULL AND EXISTS (
        SELECT 1 FROM sched.running r WHERE r.pool = in_pool AND r.job_id = in_job_id
        AND r.task_index = in_task_index AND r.stop IS NOT NULL)
    THEN
        problem := sched.try_event(in_pool, in_now, in_worker_id, jsonb_build_object(
            'job_id', in_job_id, 'task_index', in_task_index, 'attempt', f.attempt, 'cause', 'stopped'));
    END IF;
    IF problem IS NOT NULL THEN
        UPDATE sched.refusal x SET error = problem, failed_at = in_now
        WHERE x.pool = in_pool AND x.worker_id = in_worker_id
          AND x.job_id = in_job_id AND x.task_index = in_task_index;
        RETURN;
    END IF;
    DELETE FROM sched.refusal x WHERE x.pool = in_pool AND x.worker_id = in_worker_id
        AND x.job_id = in_job_id AND x.task_index = in_task_index;
    BEGIN
        UPDATE sched.attempt a SET cpus = f.cpus, finished_at = f.ended_at
        WHERE a.pool = in_pool AND a.job_id = in_job_id AND a.task_index = in_task_index
          AND a.attempt = f.attempt;
    EXCEPTION WHEN feature_not_supported OR OTHERS THEN
        PERFORM sched.note_error(in_pool, in_worker_id, SQLERRM);
    END;
END
$$;

-- Tries up to 16 ends again, each at most once a second, and forgets the errors that have stopped.
-- The caller holds the pool's lock.
CREATE OR REPLACE FUNCTION sched.retry_refusals(in_pool int4, in_now timestamptz)
RETURNS void LANGUAGE plpgsql AS $$
DECLARE
    f record;
BEGIN
    DELETE FROM sched.refusal x
    WHERE x.pool = in_pool AND x.job_id = 0 AND x.failed_at < in_now - interval '5 seconds';
    -- The second bound covers a clock that was set back.
    FOR f IN SELECT x.worker_id, x.job_id, x.task_index FROM sched.refusal x
             WHERE x.pool = in_pool AND x.job_id <> 0
               AND x.failed_at NOT BETWEEN in_now - interval '1 second' AND in_now
             ORDER BY x.failed_at LIMIT 16
    LOOP
        PERFORM sched.retry_end(in_pool, in_now, f.worker_id, f.job_id, f.task_index);
    END LOOP;
END
$$;

-- Tries the start of each queue entry and undoes it. An entry whose start is refused waits for two
-- seconds, so that the others can pass. The caller holds the pool's lock.
CREATE OR REPLACE FUNCTION sched.delay_refused_starts(
    in_pool int4, in_now timestamptz, in_worker_id int4)
RETURNS void LANGUAGE plpgsql AS $$
DECLARE
    c record;
BEGIN
    FOR c IN SELECT x.job_id, x.task_index FROM sched.candidates(in_pool) x LOOP
        BEGIN
            PERFORM sched.start_entry(in_pool, in_now, in_now, c.job_id, c.task_index, NULL, NULL, NULL,
                                      false, 256);
            RAISE EXCEPTION 'it can start' USING ERRCODE = 'SC000';
        EXCEPTION WHEN SQLSTATE 'SC000' THEN
            NULL;
        WHEN feature_not_supported OR OTHERS THEN
            PERFORM sched.note_error(in_pool, in_worker_id,
                                     format('job %s cannot start: %s', c.job_id, SQLERRM));
            UPDATE sched.queue q SET hold = 'time', queued_at = in_now + interval '2 seconds'
            WHERE q.pool = in_pool AND q.job_id = c.job_id AND q.task_index = c.task_index;
        END;
    END LOOP;
END
$$;

-- The work of sched.sync after an error. The caller holds the pool's lock.
CREATE OR REPLACE FUNCTION sched.sync_in_parts(
    in_pool int4, in_now timestamptz, in_worker_id int4, in_events jsonb)
RETURNS void LANGUAGE plpgsql AS $$
DECLARE
    event jsonb;
    part  text;
BEGIN
    FOR event IN SELECT e FROM jsonb_array_elements(in_events) e LOOP
        PERFORM sched.apply_or_defer(in_pool, in_now, in_worker_id, event);
    END LOOP;
    FOREACH part IN ARRAY ARRAY['maintain', 'delay', 'dispatch'] LOOP
        BEGIN
            IF part = 'maintain' THEN
                PERFORM sched.apply_requests(in_pool, in_now, NULL);
                PERFORM sched.maintain(in_pool, in_now);
            ELSIF part = 'delay' THEN
                PERFORM sched.delay_refused_starts(in_pool, in_now, in_worker_id);
            ELSE
                PERFORM sched.dispatch(in_pool, in_now);
            END IF;
        EXCEPTION WHEN feature_not_supported OR OTHERS THEN
            PERFORM sched.note_error(in_pool, in_worker_id, SQLERRM);
        END;
    END LOOP;
END
$$;
