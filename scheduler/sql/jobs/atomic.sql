-- Atomic jobs. The worker runs each attempt in a branch of its own, and then calls
-- sched.commit_attempt with the login of the job's owner.
--
--   S5  An attempt succeeds if and only if it has a row in sched.success. That row commits with the
--       merge, and only while the attempt has its row in sched.running.
--
-- So a worker that was declared lost cannot merge, and one that dies after its merge has succeeded.
-- The merge never takes the pool's lock.

-- Checks the keys "atomic", "review" and "branch" of a step.
CREATE OR REPLACE FUNCTION sched.check_branch(in_atomic bool, in_branch text, in_is_service bool)
RETURNS void LANGUAGE plpgsql AS $$
BEGIN
    PERFORM sched.require(in_atomic IS NULL OR in_branch IS NULL,
        'an atomic job has branches of its own, and cannot run in a named one');
    PERFORM sched.require(in_atomic IS NULL OR NOT in_is_service, 'a service cannot be atomic');
    PERFORM sched.require(in_branch IS NULL OR in_branch ~ '^[A-Za-z0-9][A-Za-z0-9._-]{0,62}$',
        'the name of a branch has up to 63 letters, digits, ".", "_" and "-"');
    IF to_regclass('dbos_branch.effect') IS NULL THEN
        RAISE EXCEPTION 'atomic jobs and branches need the kernel, with its branch service'
            USING ERRCODE = '0A000', HINT = 'PostgreSQL has no branches; on the kernel, run `dbos install`';
    END IF;
END
$$;

CREATE OR REPLACE FUNCTION sched.record_success(
    in_pool int4, in_proof uuid, in_job_id int8, in_task_index int8, in_attempt int4, in_branch text)
RETURNS void LANGUAGE plpgsql AS $$
BEGIN
    PERFORM sched.authorize(in_pool, in_proof, in_job_id);
    -- S5: sched.end_attempt waits for this lock.
    PERFORM 1 FROM sched.running r WHERE r.pool = in_pool AND r.job_id = in_job_id
        AND r.task_index = in_task_index AND r.attempt = in_attempt AND r.stop IS NULL FOR KEY SHARE;
    IF NOT FOUND THEN
        RAISE EXCEPTION 'the attempt was stopped' USING ERRCODE = '55000';
    END IF;
    INSERT INTO sched.success (pool, job_id, task_index, attempt, branch, review)
    VALUES (in_pool, in_job_id, in_task_index, in_attempt, in_branch,
            (SELECT 'open' FROM sched.step s
             WHERE s.pool = in_pool AND s.job_id = in_job_id AND s.step = 0 AND s.review))
    ON CONFLICT DO NOTHING;
END
$$;

-- Repeating the call is harmless.
CREATE OR REPLACE FUNCTION sched.commit_attempt(
    in_pool int4, in_job_id int8, in_task_index int8, in_attempt int4, in_branch text, in_review bool)
RETURNS void LANGUAGE plpgsql AS $$
BEGIN
    PERFORM 1 FROM sched.success s WHERE s.pool = in_pool AND s.job_id = in_job_id
        AND s.task_index = in_task_index AND s.attempt = in_attempt;
    IF FOUND THEN
        RETURN;
    END IF;
    -- The merge compares the attempt's reads if the step is serializable, or if it has taken a lock.
    PERFORM dbos_guard_branch(in_branch, EXISTS (
        SELECT 1 FROM sched.running r
        JOIN sched.step s ON s.pool = in_pool AND s.job_id = in_job_id AND s.step = r.step
        WHERE r.pool = in_pool AND r.job_id = in_job_id AND r.task_index = in_task_index
          AND coalesce(s.serializable, s.review IS NULL)));
    IF NOT in_review THEN
        PERFORM dbos_merge_branch(in_branch);
    END IF;
    PERFORM sched.record_success(in_pool, sched.proof(in_pool), in_job_id, in_task_index, in_attempt,
                                 in_branch);
END
$$;

-- When a task runs again after a conflict. NULL after 20 conflicts that count. The pause grows, and
-- is random, so that tasks which change the same row take turns.
--
-- While a job's tasks run side by side they may conflict with each other, so no conflict counts. The
-- job gets a throttle of 1 when one task has had 5 conflicts, or all together 4 and one more for every
-- 4 successes. The attempts that start from then on run alone, and their conflicts count.
CREATE OR REPLACE FUNCTION sched.after_conflict(
    in_pool int4, in_now timestamptz, in_job_id int8, in_task_index int8, in_run_s float8)
RETURNS timestamptz LANGUAGE plpgsql AS $$
DECLARE
    j     record;
    total int4;
BEGIN
    UPDATE sched.job x SET conflicts = coalesce(x.conflicts, 0) + 1
    WHERE x.pool = in_pool AND x.job_id = in_job_id
    RETURNING x.conflicts >= 4 + x.succeeded / 4 AS is_contended, x.serial_since,
              (x.tasks = 1 OR x.throttle = 1) IS TRUE AS is_serial INTO j;
    SELECT count(*) INTO total FROM sched.attempt a WHERE a.pool = in_pool
        AND a.job_id = in_job_id AND a.task_index = in_task_index AND a.cause = 'conflict'
        AND (j.is_serial AND a.started_at < j.serial_since) IS NOT TRUE;
    IF NOT j.is_serial AND (j.is_contended OR total >= 5) THEN
        UPDATE sched.job x SET throttle = 1, serial_since = in_now
        WHERE x.pool = in_pool AND x.job_id = in_job_id;
        UPDATE sched.queue q SET is_throttled = true WHERE q.pool = in_pool AND q.job_id = in_job_id;
        UPDATE sched.pool p SET reserved_job_id = NULL
        WHERE p.pool = in_pool AND p.reserved_job_id = in_job_id;
        total := 0;
    END IF;
    -- The remainder gives a task new attempts after sched.retry.
    RETURN CASE WHEN total = 0 THEN in_now WHEN total % 20 > 0 THEN
        in_now + make_interval(secs => random() * least(in_run_s * ((1 << (total % 20 - 1)) - 1), 60)) END;
END
$$;
