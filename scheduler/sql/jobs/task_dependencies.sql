-- Dependencies on single tasks of arrays. The callers hold the pool's lock, unless they only check.
--
-- With after_tasks a whole job waits. With after_corresponding each task of an array waits for the
-- task with its own index. Such an array has a row for each task, whose blockers count what it
-- waits for, as in a graph. sched.job.conditions holds both keys.
--
-- S6: the end of tasks only enters their range into sched.task_backlog. The job 0 of sched.backlog
-- stands for that table, and so gives it turns.

-- Checks both keys for a job whose tasks are written. Returns them as they are stored.
CREATE OR REPLACE FUNCTION sched.check_task_dependencies(
    in_pool int4, in_job_id int8, in_tasks jsonb, in_arrays int8[], in_size int8)
RETURNS jsonb LANGUAGE plpgsql AS $$
DECLARE
    arrays int8[] := ARRAY(SELECT DISTINCT a FROM unnest(in_arrays) a WHERE a IS NOT NULL);
    tasks  jsonb := '[]';
    given  jsonb;
    d      record;
    r      record;
BEGIN
    PERFORM sched.require(jsonb_typeof(coalesce(in_tasks, '[]')) = 'array', 'after_tasks is a list');
    PERFORM sched.require(jsonb_array_length(coalesce(in_tasks, '[]')) <= 1000,
        'a job runs after at most 1000 tasks');
    PERFORM sched.require(cardinality(arrays) * in_size <= 2000,
        'at most 2000 tasks of an array can each wait for a corresponding task');
    FOR given IN SELECT e FROM jsonb_array_elements(in_tasks) e LOOP
        PERFORM sched.require(jsonb_typeof(given) = 'object',
            'after_tasks is a list of objects, such as {"job_id": 7, "task_index": 3}');
        PERFORM sched.check_keys(given, ARRAY['job_id', 'task_index', 'kind']);
        SELECT x.job_id, x.task_index, coalesce(x.kind, 'success') AS kind INTO d
        FROM jsonb_to_record(given) AS x (job_id int8, task_index int8, kind text);
        PERFORM sched.require(d.job_id IS NOT NULL AND d.task_index IS NOT NULL
            AND d.kind IN ('success', 'failure', 'end'),
            'an entry of after_tasks has job_id and task_index, and its kind is success, failure or end');
        tasks := tasks || jsonb_build_array(
            jsonb_build_object('job_id', d.job_id, 'task_index', d.task_index, 'kind', d.kind));
    END LOOP;
    IF cardinality(arrays) > 0 THEN
        FOR r IN DELETE FROM sched.task t WHERE t.pool = in_pool AND t.job_id = in_job_id
                 RETURNING t.first_index, t.task_index, t.stride
        LOOP
            INSERT INTO sched.task (pool, job_id, task_index, first_index, blockers)
            SELECT in_pool, in_job_id, i, i, cardinality(arrays)
            FROM generate_series(r.first_index, r.task_index, r.stride) i;
        END LOOP;
    END IF;
    RETURN jsonb_build_object('after_tasks', tasks, 'after_corresponding', to_jsonb(arrays));
END
$$;

-- The task's sched.outcome. NULL if the job is no array, or lacks the task.
CREATE OR REPLACE FUNCTION sched.state_of_task(in_pool int4, in_job_id int8, in_task_index int8)
RETURNS text LANGUAGE plpgsql AS $$
DECLARE
    t record;
BEGIN
    PERFORM 1 FROM sched.job j WHERE j.pool = in_pool AND j.job_id = in_job_id AND j.kind = 'array';
    IF NOT FOUND THEN
        RETURN NULL;
    END IF;
    SELECT x.state, x.first_index, x.stride INTO t FROM sched.task x
    WHERE x.pool = in_pool AND x.job_id = in_job_id AND x.task_index >= in_task_index
    ORDER BY x.task_index LIMIT 1;
    RETURN CASE WHEN t.first_index <= in_task_index AND (in_task_index - t.first_index) % t.stride = 0
                THEN sched.outcome(in_pool, in_job_id, t.state, in_task_index, in_task_index) END;
END
$$;

CREATE OR REPLACE FUNCTION sched.add_task_dependencies(
    in_pool int4, in_job_id int8, in_conditions jsonb)
RETURNS void LANGUAGE plpgsql AS $$
BEGIN
    INSERT INTO sched.task_dependency (pool, job_id, task_index, after_job_id, after_index, kind)
    SELECT in_pool, in_job_id, -1, (e ->> 'job_id')::int8, (e ->> 'task_index')::int8, e ->> 'kind'
    FROM jsonb_array_elements(in_conditions -> 'after_tasks') e ON CONFLICT DO NOTHING;
    INSERT INTO sched.task_dependency (pool, job_id, task_index, after_job_id, after_index, kind)
    SELECT in_pool, in_job_id, t.task_index, a::int8, t.task_index, 'success'
    FROM jsonb_array_elements_text(in_conditions -> 'after_corresponding') a, sched.task t
    WHERE t.pool = in_pool AND t.job_id = in_job_id AND t.blockers > 0;
END
$$;

-- Refuses a new job that names a missing task. An explicit transaction must not read the rows of
-- other jobs' tasks (S4), so its job is aborted instead.
CREATE OR REPLACE FUNCTION sched.require_tasks(in_pool int4, in_job_id int8)
RETURNS void LANGUAGE plpgsql AS $$
DECLARE
    d record;
BEGIN
    FOR d IN SELECT x.after_job_id, x.after_index FROM sched.task_dependency x
             WHERE x.pool = in_pool AND x.job_id = in_job_id
    LOOP
        IF d.after_job_id = in_job_id
            OR sched.state_of_task(in_pool, d.after_job_id, d.after_index) IS NULL
        THEN
            RAISE EXCEPTION 'there is no array % with a task %', d.after_job_id, d.after_index
                USING ERRCODE = 'P0002';
        END IF;
    END LOOP;
END
$$;

-- Applies the state of a task to one of its dependencies. Returns true if that is met now, and so
-- removed. One that can no longer be met aborts what waits for it.
CREATE OR REPLACE FUNCTION sched.resolve_task_dependency(
    in_pool int4, in_now timestamptz, in_job_id int8, in_task_index int8, in_after_job_id int8,
    in_after_index int8, in_kind text)
RETURNS bool LANGUAGE plpgsql AS $$
DECLARE
    outcome text := sched.state_of_task(in_pool, nullif(in_after_job_id, in_job_id), in_after_index);
BEGIN
    IF outcome IN ('waiting', 'pending', 'running') THEN
        RETURN false;
    ELSIF outcome IS NOT NULL AND sched.meets(outcome, in_kind) THEN
        DELETE FROM sched.task_dependency d
        WHERE d.pool = in_pool AND d.job_id = in_job_id AND d.task_index = in_task_index
          AND d.after_job_id = in_after_job_id AND d.after_index = in_after_index AND d.kind = in_kind;
        IF NOT FOUND THEN
            RETURN false;
        END IF;
        UPDATE sched.task t SET blockers = t.blockers - 1
        WHERE t.pool = in_pool AND t.job_id = in_job_id AND t.task_index = in_task_index;
        RETURN true;
    ELSIF in_task_index < 0 THEN
        IF sched.abort_job(in_pool, in_now, in_job_id, in_after_job_id) > 0 THEN
            PERFORM sched.defer_followers(in_pool, in_job_id);
        END IF;
        RETURN false;
    END IF;
    UPDATE sched.task t SET state = 'aborted' WHERE t.pool = in_pool AND t.job_id = in_job_id
        AND t.task_index = in_task_index AND t.state = 'waiting';
    IF FOUND THEN
        UPDATE sched.job j SET aborted = j.aborted + 1, aborted_by = in_after_job_id
        WHERE j.pool = in_pool AND j.job_id = in_job_id;
        PERFORM sched.defer_task_followers(in_pool, in_job_id, in_task_index, in_task_index);
        PERFORM sched.update_job(in_pool, in_now, in_job_id);
    END IF;
    RETURN false;
END
$$;

-- True while the whole job waits for a task.
CREATE OR REPLACE FUNCTION sched.awaits_task(in_pool int4, in_job_id int8)
RETURNS bool LANGUAGE plpgsql AS $$
BEGIN
    RETURN EXISTS (SELECT 1 FROM sched.task_dependency d
                   WHERE d.pool = in_pool AND d.job_id = in_job_id AND d.task_index = -1);
END
$$;

-- Catches up with the tasks that had ended before a job's submission or retry: at once for the
-- whole job, and in steps for its single tasks.
CREATE OR REPLACE FUNCTION sched.resolve_task_dependencies(
    in_pool int4, in_now timestamptz, in_job_id int8)
RETURNS void LANGUAGE plpgsql AS $$
DECLARE
    d record;
    r record;
BEGIN
    FOR d IN SELECT x.after_job_id, x.after_index, x.kind FROM sched.task_dependency x
             WHERE x.pool = in_pool AND x.job_id = in_job_id AND x.task_index = -1
    LOOP
        PERFORM sched.resolve_task_dependency(in_pool, in_now, in_job_id, -1,
                                              d.after_job_id, d.after_index, d.kind);
    END LOOP;
    FOR r IN SELECT x.after_job_id, min(x.after_index) AS low, max(x.after_index) AS high
             FROM sched.task_dependency x
             WHERE x.pool = in_pool AND x.job_id = in_job_id AND x.task_index >= 0 GROUP BY x.after_job_id
    LOOP
        PERFORM sched.add_task_backlog(in_pool, r.after_job_id, r.low, r.high, 0);
    END LOOP;
END
$$;

-- Call this when tasks of an array in this range have ended.
CREATE OR REPLACE FUNCTION sched.defer_task_followers(
    in_pool int4, in_job_id int8, in_low int8, in_high int8)
RETURNS void LANGUAGE plpgsql AS $$
BEGIN
    PERFORM 1 FROM sched.task_dependency d WHERE d.pool = in_pool AND d.after_job_id = in_job_id
        AND d.after_index BETWEEN in_low AND in_high LIMIT 1;
    IF FOUND THEN
        PERFORM sched.add_task_backlog(in_pool, in_job_id, in_low, in_high, 0);
    END IF;
END
$$;

CREATE OR REPLACE FUNCTION sched.add_task_backlog(
    in_pool int4, in_job_id int8, in_low int8, in_high int8, in_last_follower int8)
RETURNS void LANGUAGE plpgsql AS $$
BEGIN
    INSERT INTO sched.task_backlog AS b (pool, job_id, first_index, last_index, last_follower)
    VALUES (in_pool, in_job_id, in_low, in_high, in_last_follower)
    ON CONFLICT (pool, job_id, first_index) DO UPDATE SET
        last_index = greatest(b.last_index, EXCLUDED.last_index),
        last_follower = least(b.last_follower, EXCLUDED.last_follower);
    PERFORM sched.add_backlog(in_pool, 0, NULL, 0);
END
$$;

-- Shows the state of a task to one job that waits for it, and queues what can then start.
CREATE OR REPLACE FUNCTION sched.resolve_task_follower(
    in_pool int4, in_now timestamptz, in_job_id int8, in_after_job_id int8, in_after_index int8)
RETURNS void LANGUAGE plpgsql AS $$
DECLARE
    d   record;
    due timestamptz;
BEGIN
    FOR d IN SELECT x.task_index, x.kind FROM sched.task_dependency x
             WHERE x.pool = in_pool AND x.after_job_id = in_after_job_id
               AND x.after_index = in_after_index AND x.job_id = in_job_id
    LOOP
        CONTINUE WHEN NOT sched.resolve_task_dependency(in_pool, in_now, in_job_id, d.task_index,
                                                        in_after_job_id, in_after_index, d.kind);
        CONTINUE WHEN sched.awaits_task(in_pool, in_job_id) OR EXISTS (
            SELECT 1 FROM sched.dependency x WHERE x.pool = in_pool AND x.job_id = in_job_id);
        IF d.task_index < 0 THEN
            PERFORM sched.queue_ready(in_pool, in_now, in_job_id);
            CONTINUE;
        END IF;
        SELECT j.not_before INTO due FROM sched.job j, sched.task t
        WHERE j.pool = in_pool AND j.job_id = in_job_id AND t.pool = in_pool AND t.job_id = in_job_id
          AND t.task_index = d.task_index AND t.state = 'waiting' AND t.blockers = 0;
        IF FOUND THEN
            PERFORM sched.enqueue(in_pool, in_now, in_job_id, d.task_index, due);
        END IF;
    END LOOP;
END
$$;

-- One step of sched.task_backlog, for about in_budget followers. Returns their number.
CREATE OR REPLACE FUNCTION sched.advance_task_backlog(in_pool int4, in_now timestamptz, in_budget int4)
RETURNS int4 LANGUAGE plpgsql AS $$
DECLARE
    b    record;
    next record;
    used int4 := 0;
BEGIN
    SELECT x.job_id, x.first_index, x.last_index, x.last_follower INTO b FROM sched.task_backlog x
    WHERE x.pool = in_pool ORDER BY x.job_id, x.first_index LIMIT 1;
    IF NOT FOUND THEN
        RETURN 0;
    END IF;
    DELETE FROM sched.task_backlog x
    WHERE x.pool = in_pool AND x.job_id = b.job_id AND x.first_index = b.first_index;
    FOR next IN (SELECT d.after_index, d.job_id FROM sched.task_dependency d
                 WHERE d.pool = in_pool AND d.after_job_id = b.job_id AND d.after_index = b.first_index
                   AND d.job_id > b.last_follower ORDER BY d.job_id LIMIT in_budget)
                UNION ALL
                (SELECT d.after_index, d.job_id FROM sched.task_dependency d
                 WHERE d.pool = in_pool AND d.after_job_id = b.job_id AND d.after_index > b.first_index
                   AND d.after_index <= b.last_index ORDER BY d.after_index, d.job_id LIMIT in_budget)
                ORDER BY 1, 2
    LOOP
        PERFORM sched.resolve_task_follower(in_pool, in_now, next.job_id, b.job_id, next.after_index);
        used := used + 1;
        IF used >= in_budget THEN
            PERFORM sched.add_task_backlog(in_pool, b.job_id, next.after_index, b.last_index, next.job_id);
            RETURN used;
        END IF;
    END LOOP;
    IF EXISTS (SELECT 1 FROM sched.task_backlog x WHERE x.pool = in_pool) THEN
        PERFORM sched.add_backlog(in_pool, 0, NULL, 0);
    END IF;
    RETURN used;
END
$$;
