-- Reruns of tasks that have succeeded, for `dbos job retry --if-stale`.

-- Queues the tasks in_tasks of an ended job again, and those that did not succeed. The caller holds
-- the pool's lock.
CREATE OR REPLACE FUNCTION sched.requeue_tasks(
    in_pool int4, in_now timestamptz, in_job_id int8, in_tasks int8[])
RETURNS void LANGUAGE plpgsql AS $$
DECLARE
    task     int8;
    undone   int8 := 0;
    is_whole bool;
BEGIN
    PERFORM 1 FROM sched.job j WHERE j.pool = in_pool AND j.job_id = in_job_id
        AND j.finished_at IS NOT NULL AND NOT j.expired;
    IF NOT FOUND THEN
        RETURN;  -- The job has been retried or has expired since the request.
    END IF;
    FOREACH task IN ARRAY in_tasks LOOP
        UPDATE sched.task t SET state = 'waiting' WHERE t.pool = in_pool AND t.job_id = in_job_id
            AND t.task_index = task AND t.state = 'succeeded';
        CONTINUE WHEN NOT FOUND;
        undone := undone + 1;
        UPDATE sched.task t SET blockers = t.blockers + 1
        WHERE t.pool = in_pool AND t.job_id = in_job_id AND t.task_index IN (
            SELECT e.next_index FROM sched.edge e
            WHERE e.pool = in_pool AND e.job_id = in_job_id AND e.task_index = task);
    END LOOP;
    UPDATE sched.job j SET succeeded = j.succeeded - undone
    WHERE j.pool = in_pool AND j.job_id = in_job_id RETURNING j.succeeded = 0 INTO is_whole;
    PERFORM sched.await_pipeline(in_pool, in_job_id) WHERE is_whole;
    PERFORM sched.requeue_job(in_pool, in_now, in_job_id);
END
$$;

-- Runs some tasks of an ended job again, with all that follow them and all that did not succeed.
-- Returns their number.
CREATE OR REPLACE FUNCTION sched.rerun_tasks(in_pool int4, in_proof uuid, in_job_id int8, in_tasks int8[])
RETURNS int8 LANGUAGE plpgsql AS $$
DECLARE
    j       record;
    reached int8[];
    at_time timestamptz;
BEGIN
    PERFORM sched.authorize(in_pool, in_proof, in_job_id);
    PERFORM sched.check_starter(in_pool, in_job_id);
    SELECT * INTO j FROM sched.job x WHERE x.pool = in_pool AND x.job_id = in_job_id;
    IF j.finished_at IS NULL THEN
        RAISE EXCEPTION 'job % is %: only a job that has ended can be retried', in_job_id, j.state
            USING ERRCODE = '55000';
    ELSIF coalesce(cardinality(in_tasks), 0) = 0 THEN
        RETURN 0;
    END IF;
    PERFORM sched.require(j.kind NOT IN ('gang', 'service') OR j.kind = 'gang' AND cardinality(in_tasks) = j.tasks,
        'a gang or a service runs again only as a whole');
    PERFORM sched.refuse_ended_gang(in_pool, in_job_id);
    PERFORM sched.require(false, 'an interactive job cannot run again') FROM sched.step s
    WHERE s.pool = in_pool AND s.job_id = in_job_id AND s.step = 0 AND s.controls ->> 'steps' = 'client';
    -- The pool is locked while these rows are rewritten.
    PERFORM sched.require(cardinality(in_tasks) + j.failed <= 5000 AND j.succeeded <= 200000,
        'a job with more than 5000 stale or 200000 finished tasks cannot be retried; submit it again');
    WITH RECURSIVE later (task_index) AS (
        SELECT unnest(in_tasks)
        UNION
        SELECT e.next_index FROM later l JOIN sched.edge e
            ON e.pool = in_pool AND e.job_id = in_job_id AND e.task_index = l.task_index)
    SELECT coalesce(array_agg(t.task_index), '{}') INTO reached FROM later l JOIN sched.task t
        ON t.pool = in_pool AND t.job_id = in_job_id AND t.task_index = l.task_index
    WHERE t.state = 'succeeded';
    IF sched.in_explicit_transaction() THEN
        PERFORM sched.add_request(in_pool, in_job_id, 'rerun', reached);
    ELSE
        at_time := sched.lock_pool(in_pool);
        PERFORM sched.requeue_tasks(in_pool, at_time, in_job_id, reached);
        PERFORM sched.dispatch(in_pool, at_time);
    END IF;
    RETURN cardinality(reached) + j.tasks - j.succeeded;
END
$$;

CREATE OR REPLACE FUNCTION sched.rerun(in_pool int4, in_job_id int8, in_tasks int8[])
RETURNS int8 LANGUAGE plpgsql AS $$
BEGIN
    RETURN sched.rerun_tasks(in_pool, sched.proof(in_pool), in_job_id, in_tasks);
END
$$;

-- As sched.rerun, for a list of objects with job_id and tasks, which is null for all. A job must come after
-- those that it runs after. Returns the numbers of tasks.
CREATE OR REPLACE FUNCTION sched.rerun_jobs(in_pool int4, in_jobs jsonb) RETURNS int8[] LANGUAGE plpgsql AS $$
DECLARE
    j      record;
    counts int8[] := '{}';
BEGIN
    FOR j IN SELECT * FROM jsonb_to_recordset(in_jobs) AS x (job_id int8, tasks int8[]) LOOP
        IF j.tasks IS NULL THEN
            j.tasks := ARRAY(SELECT t.task_index FROM sched.task t
                             WHERE t.pool = in_pool AND t.job_id = j.job_id LIMIT 5001);
        END IF;
        counts := counts || sched.rerun(in_pool, j.job_id, j.tasks);
    END LOOP;
    RETURN counts;
END
$$;
