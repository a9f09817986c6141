-- Dependencies between jobs. The callers hold the pool's lock.
--
-- The followers of a job that has ended are released or aborted in steps (backlog.sql). If the job
-- is retried meanwhile, the remaining ones wait for its next end.

-- True if a job with this sched.outcome meets a dependency of this kind.
CREATE OR REPLACE FUNCTION sched.meets(in_state text, in_kind text)
RETURNS bool LANGUAGE sql IMMUTABLE AS $$
    SELECT in_state NOT IN ('pending', 'running')
        AND CASE in_kind WHEN 'end' THEN true WHEN 'failure' THEN in_state <> 'succeeded'
                         ELSE in_state = 'succeeded' END
$$;

-- Stores the dependencies that are not met yet.
CREATE OR REPLACE FUNCTION sched.add_dependencies(in_pool int4, in_job_id int8, in_after int8[])
RETURNS void LANGUAGE plpgsql AS $$
DECLARE
    kinds jsonb;
BEGIN
    SELECT j.conditions INTO kinds FROM sched.job j WHERE j.pool = in_pool AND j.job_id = in_job_id;
    INSERT INTO sched.dependency (pool, job_id, after_job_id, kind)
    SELECT in_pool, in_job_id, a, kinds ->> a::text FROM unnest(in_after) a WHERE NOT EXISTS (
        SELECT 1 FROM sched.job b WHERE b.pool = in_pool AND b.job_id = a
        AND b.finished_at IS NOT NULL AND sched.meets(sched.outcome(in_pool, a, b.state), kinds ->> a::text))
    ON CONFLICT DO NOTHING;
    IF kinds ? 'after_tasks' THEN
        PERFORM sched.add_task_dependencies(in_pool, in_job_id, kinds);
    END IF;
END
$$;

-- Makes a singleton wait for the latest of its user's earlier jobs of the same name. False: all of
-- them have ended. sched.queue_ready looks again after that job's end, so one row is enough (S6).
CREATE OR REPLACE FUNCTION sched.follow_namesake(in_pool int4, in_job_id int8)
RETURNS bool LANGUAGE plpgsql AS $$
DECLARE
    j record;
BEGIN
    SELECT x.name, x.user_name, x.admission INTO j FROM sched.job x
    WHERE x.pool = in_pool AND x.job_id = in_job_id;
    INSERT INTO sched.dependency (pool, job_id, after_job_id, kind)
    SELECT in_pool, in_job_id, b.job_id, 'end' FROM sched.job b
    WHERE b.pool = in_pool AND b.user_name = j.user_name AND b.name = j.name
      AND b.finished_at IS NULL AND b.admission < j.admission
      -- Two jobs must not wait for each other.
      AND NOT EXISTS (SELECT 1 FROM sched.dependency d
                      WHERE d.pool = in_pool AND d.job_id = b.job_id AND d.after_job_id = in_job_id)
    ORDER BY b.admission DESC LIMIT 1;
    RETURN FOUND;
END
$$;

-- Queues the waiting tasks of a job whose dependencies are met, or aborts the job if one of
-- them has ended otherwise.
CREATE OR REPLACE FUNCTION sched.release_job(in_pool int4, in_now timestamptz, in_job_id int8)
RETURNS void LANGUAGE plpgsql AS $$
DECLARE
    d     record;
    waits bool := false;
BEGIN
    FOR d IN SELECT x.after_job_id, x.kind, (
                 SELECT sched.outcome(in_pool, b.job_id, b.state) FROM sched.job b
                 WHERE b.pool = in_pool AND b.job_id = x.after_job_id
             ) AS state
             FROM sched.dependency x WHERE x.pool = in_pool AND x.job_id = in_job_id
             ORDER BY x.after_job_id
    LOOP
        IF d.state IN ('pending', 'running') THEN
            waits := true;
        ELSIF d.state IS NOT NULL AND sched.meets(d.state, d.kind) THEN
            DELETE FROM sched.dependency x
            WHERE x.pool = in_pool AND x.job_id = in_job_id AND x.after_job_id = d.after_job_id;
        ELSE
            PERFORM sched.abort_job(in_pool, in_now, in_job_id, d.after_job_id);
            PERFORM sched.defer_followers(in_pool, in_job_id);
            RETURN;
        END IF;
    END LOOP;
    IF NOT waits THEN
        PERFORM sched.queue_ready(in_pool, in_now, in_job_id);
    ELSE
        -- The arrays of tasks that have ended may expire while this job waits.
        PERFORM sched.resolve_task_dependencies(in_pool, in_now, in_job_id);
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
    SELECT x.kind, x.not_before, x.conditions ? 'after_tasks' AS names_tasks,
           x.conditions -> 'singleton' = 'true' AND x.started_at IS NULL AS awaits_namesakes
    INTO j FROM sched.job x WHERE x.pool = in_pool AND x.job_id = in_job_id AND x.finished_at IS NULL;
    IF NOT FOUND THEN
        RETURN;
    ELSIF j.names_tasks THEN
        PERFORM sched.resolve_task_dependencies(in_pool, in_now, in_job_id);
        IF sched.awaits_task(in_pool, in_job_id) THEN
            RETURN;
        END IF;
    END IF;
    IF j.awaits_namesakes THEN
        IF sched.follow_namesake(in_pool, in_job_id) THEN
            RETURN;
        END IF;
    END IF;
    IF j.kind = 'gang' THEN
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

-- Aborts a job that waits for the job in_cause_id. Returns the number of changed rows of tasks.
-- The caller sees to the job's own followers.
CREATE OR REPLACE FUNCTION sched.abort_job(
    in_pool int4, in_now timestamptz, in_job_id int8, in_cause_id int8)
RETURNS int4 LANGUAGE plpgsql AS $$
DECLARE
    topic    text;
    is_array bool;
    changed  int4;
BEGIN
    UPDATE sched.job j SET state = 'aborted', aborted = j.tasks - j.cancelled, finished_at = in_now,
                           aborted_by = in_cause_id
    WHERE j.pool = in_pool AND j.job_id = in_job_id AND j.finished_at IS NULL
    RETURNING j.notify, j.kind = 'array' INTO topic, is_array;
    IF NOT FOUND THEN
        RETURN 0;
    END IF;
    UPDATE sched.task t SET state = 'aborted'
    WHERE t.pool = in_pool AND t.job_id = in_job_id AND t.state <> 'cancelled';
    GET DIAGNOSTICS changed = ROW_COUNT;
    IF is_array THEN
        PERFORM sched.defer_task_followers(in_pool, in_job_id, 0, 9223372036854775807);
    END IF;
    IF topic IS NOT NULL THEN
        PERFORM sched.add_notice(in_pool, in_job_id);
    END IF;
    RETURN changed;
END
$$;

-- Removes a dependency that is met, and queues the job if it has no other. Returns the number of
-- the job's queue entries.
CREATE OR REPLACE FUNCTION sched.remove_dependency(
    in_pool int4, in_now timestamptz, in_job_id int8, in_cause_id int8)
RETURNS int4 LANGUAGE plpgsql AS $$
BEGIN
    DELETE FROM sched.dependency d
    WHERE d.pool = in_pool AND d.job_id = in_job_id AND d.after_job_id = in_cause_id;
    PERFORM 1 FROM sched.dependency d WHERE d.pool = in_pool AND d.job_id = in_job_id LIMIT 1;
    IF FOUND THEN
        RETURN 0;
    END IF;
    PERFORM sched.queue_ready(in_pool, in_now, in_job_id);
    RETURN (SELECT count(*) FROM sched.queue q WHERE q.pool = in_pool AND q.job_id = in_job_id);
END
$$;

-- Puts an ended job into the backlog if it has followers.
CREATE OR REPLACE FUNCTION sched.defer_followers(in_pool int4, in_job_id int8)
RETURNS void LANGUAGE plpgsql AS $$
BEGIN
    PERFORM 1 FROM sched.dependency d WHERE d.pool = in_pool AND d.after_job_id = in_job_id LIMIT 1;
    IF FOUND THEN
        PERFORM sched.add_backlog(in_pool, in_job_id, NULL, 0);
    END IF;
END
$$;

-- Releases or aborts the followers of an ended job that come after in_last_follower, and then those
-- of the aborted ones, until it has changed in_budget jobs or rows of tasks. Returns that number.
-- Only the rest goes into the backlog, whose scans would slow down with a deleted row for each job.
CREATE OR REPLACE FUNCTION sched.resolve_followers(
    in_pool int4, in_now timestamptz, in_job_id int8, in_last_follower int8, in_budget int4)
RETURNS int4 LANGUAGE plpgsql AS $$
DECLARE
    causes  int8[] := ARRAY[in_job_id];
    current int4 := 1;
    cause   int8 := in_job_id;
    seen    int8 := in_last_follower;
    outcome text;
    next    record;
    changed int4;
    used    int4 := 0;
BEGIN
    SELECT sched.outcome(in_pool, in_job_id, j.state) INTO outcome FROM sched.job j
    WHERE j.pool = in_pool AND j.job_id = in_job_id AND j.finished_at IS NOT NULL;
    IF NOT FOUND OR outcome = 'running' THEN
        RETURN 0;
    END IF;
    WHILE cause IS NOT NULL LOOP
        FOR next IN SELECT d.job_id, d.kind FROM sched.dependency d
                    WHERE d.pool = in_pool AND d.after_job_id = cause AND d.job_id > seen
                    ORDER BY d.job_id LIMIT in_budget
        LOOP
            IF sched.meets(outcome, next.kind) THEN
                changed := sched.remove_dependency(in_pool, in_now, next.job_id, cause);
            ELSE
                changed := sched.abort_job(in_pool, in_now, next.job_id, cause);
                IF changed > 0 THEN
                    causes := causes || next.job_id;
                END IF;
            END IF;
            used := used + greatest(changed, 1);
            IF used >= in_budget THEN
                PERFORM sched.add_backlog(in_pool, cause, NULL, next.job_id);
                PERFORM sched.defer_followers(in_pool, id)
                FROM unnest(causes) WITH ORDINALITY AS c (id, n) WHERE c.n > current;
                RETURN used;
            END IF;
        END LOOP;
        current := current + 1;
        cause := causes[current];
        seen := 0;
        outcome := 'aborted';
    END LOOP;
    RETURN used;
END
$$;
