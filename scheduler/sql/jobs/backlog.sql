-- S6: what the end or the cancel of a job causes, in steps of bounded size.
--
-- A job may have any number of followers, and each of those its own. An array whose tasks wait for
-- a retry may have any number of queue entries. Such a job gets a row in sched.backlog, and each
-- sched.dispatch does one step, in which the rows take turns. A small operation therefore ends in
-- the transaction that began it. A step commits together with its progress, so a crash loses none.
--
-- The callers hold the pool's lock.

-- Puts a job at the end of the backlog. Without in_drop_as, the work is on its followers.
CREATE OR REPLACE FUNCTION sched.add_backlog(
    in_pool int4, in_job_id int8, in_drop_as text, in_last_follower int8)
RETURNS void LANGUAGE plpgsql AS $$
BEGIN
    INSERT INTO sched.backlog (pool, job_id, queued_at, drop_as, last_follower)
    VALUES (in_pool, in_job_id, clock_timestamp(), in_drop_as, in_last_follower)
    ON CONFLICT (pool, job_id) DO UPDATE SET queued_at = EXCLUDED.queued_at,
        drop_as = EXCLUDED.drop_as, last_follower = EXCLUDED.last_follower;
END
$$;

-- True while the queue entries of a job are being removed, and so must not start.
CREATE OR REPLACE FUNCTION sched.is_being_dropped(in_pool int4, in_job_id int8)
RETURNS bool LANGUAGE plpgsql AS $$
BEGIN
    RETURN EXISTS (SELECT 1 FROM sched.backlog b
                   WHERE b.pool = in_pool AND b.job_id = in_job_id AND b.drop_as IS NOT NULL);
END
$$;

-- Gives the unstarted tasks of a job the state cancelled or aborted, and returns the number of
-- queue entries that it has removed. One call suffices for the entries of any new job.
CREATE OR REPLACE FUNCTION sched.drop_unstarted(in_pool int4, in_job_id int8, in_state text)
RETURNS int4 LANGUAGE plpgsql AS $$
DECLARE
    q       record;
    entries int4 := 0;
    dropped int8 := 0;
    rest    int8;
BEGIN
    FOR q IN SELECT x.task_index, x.tasks / x.members AS tasks FROM sched.queue x
             WHERE x.pool = in_pool AND x.job_id = in_job_id ORDER BY x.task_index LIMIT 2048
    LOOP
        DELETE FROM sched.queue x
        WHERE x.pool = in_pool AND x.job_id = in_job_id AND x.task_index = q.task_index;
        UPDATE sched.task t SET state = in_state
        WHERE t.pool = in_pool AND t.job_id = in_job_id AND t.task_index = q.task_index;
        entries := entries + 1;
        dropped := dropped + q.tasks;
    END LOOP;
    IF entries = 2048 THEN
        PERFORM sched.add_backlog(in_pool, in_job_id, in_state, 0);
    ELSIF NOT sched.is_started_array(in_pool, in_job_id) THEN
        WITH hit AS (
            UPDATE sched.task t SET state = in_state
            WHERE t.pool = in_pool AND t.job_id = in_job_id AND t.state IN ('waiting', 'pending')
            RETURNING (t.task_index - t.first_index) / t.stride + 1 AS tasks)
        SELECT coalesce(sum(h.tasks), 0) INTO rest FROM hit h;
        dropped := dropped + rest;
    END IF;
    UPDATE sched.job j SET cancelled = j.cancelled + dropped * (in_state = 'cancelled')::int4,
                           aborted = j.aborted + dropped * (in_state = 'aborted')::int4
    WHERE j.pool = in_pool AND j.job_id = in_job_id;
    IF dropped > 0 THEN
        PERFORM sched.defer_task_followers(in_pool, in_job_id, 0, 9223372036854775807);
    END IF;
    UPDATE sched.pool p SET reserved_job_id = NULL
    WHERE p.pool = in_pool AND p.reserved_job_id = in_job_id;
    RETURN entries;
END
$$;

-- The queue accounts for all unstarted tasks of such an array. Its rows in sched.task, which may be
-- millions, then need no scan. That does not hold if its tasks wait for corresponding ones.
CREATE OR REPLACE FUNCTION sched.is_started_array(in_pool int4, in_job_id int8)
RETURNS bool LANGUAGE plpgsql AS $$
BEGIN
    RETURN EXISTS (SELECT 1 FROM sched.job j WHERE j.pool = in_pool AND j.job_id = in_job_id
                   AND j.kind = 'array' AND j.started_at IS NOT NULL
                   AND (j.conditions -> 'after_corresponding' <> '[]') IS NOT TRUE);
END
$$;

-- One step, which changes about 256 jobs or rows of tasks.
CREATE OR REPLACE FUNCTION sched.advance_backlog(in_pool int4, in_now timestamptz)
RETURNS void LANGUAGE plpgsql AS $$
DECLARE
    b      record;
    budget int4 := 256;
    used   int4;
BEGIN
    LOOP
        SELECT x.job_id, x.drop_as, x.last_follower INTO b FROM sched.backlog x
        WHERE x.pool = in_pool ORDER BY x.queued_at LIMIT 1;
        IF NOT FOUND THEN
            RETURN;
        END IF;
        EXIT WHEN budget <= 0;
        DELETE FROM sched.backlog x WHERE x.pool = in_pool AND x.job_id = b.job_id;
        IF b.job_id = 0 THEN
            used := sched.advance_task_backlog(in_pool, in_now, budget);
        ELSIF b.drop_as IS NULL THEN
            used := sched.resolve_followers(in_pool, in_now, b.job_id, b.last_follower, budget);
        ELSE
            used := sched.drop_unstarted(in_pool, b.job_id, b.drop_as);
            PERFORM sched.update_job(in_pool, in_now, b.job_id);
        END IF;
        budget := budget - greatest(used, 1);
    END LOOP;
    -- Any request wakes an idle worker, and makes a client of a pool without workers call
    -- sched.tick. Either then does the next step.
    IF NOT EXISTS (SELECT 1 FROM sched.request r WHERE r.pool = in_pool) THEN
        PERFORM sched.add_request(in_pool, 0, 'continue', NULL);
    END IF;
END
$$;
