-- Reviews. A task with "review" succeeds when its command does, but its effects are still in a branch.
-- Its followers wait for the end of that branch. To them, a task whose branch is dropped has failed.
--
-- A merge may be part of a user's long transaction (S4), so it only leaves a request. The task's
-- inputs commit with the merge (inputs.sql), and so tell a merge from a drop.

-- The state that followers see of a job, or of a range of its tasks, whose own state is in_state.
CREATE OR REPLACE FUNCTION sched.outcome(
    in_pool int4, in_job_id int8, in_state text, in_low int8 DEFAULT 0,
    in_high int8 DEFAULT 9223372036854775807)
RETURNS text LANGUAGE plpgsql AS $$
BEGIN
    IF in_state IS DISTINCT FROM 'succeeded' THEN
        RETURN in_state;
    END IF;
    RETURN (
        SELECT CASE WHEN bool_or(s.review = 'open') THEN 'running'
                    WHEN count(*) > 0 THEN 'failed' ELSE in_state END
        FROM sched.success s
        WHERE s.pool = in_pool AND s.job_id = in_job_id AND s.task_index BETWEEN in_low AND in_high
          AND s.review IS NOT NULL AND s.attempt = (SELECT t.attempts FROM sched.task t
              WHERE t.pool = in_pool AND t.job_id = in_job_id AND t.task_index = s.task_index));
END
$$;

-- Call this when a branch ends, or has ended. It does nothing for a branch that is no review.
CREATE OR REPLACE FUNCTION sched.report_review(in_branch text) RETURNS void LANGUAGE plpgsql AS $$
DECLARE
    parts text[] := regexp_match(in_branch, '^job-(-?[0-9]{1,9})-([0-9]{1,18})-([0-9]{1,18})-');
BEGIN
    INSERT INTO sched.request (pool, requested_at, job_id, action, arguments)
    SELECT s.pool, clock_timestamp(), s.job_id, 'end review',
           jsonb_build_object('branch', in_branch, 'task_index', parts[3]::int8)
    FROM sched.step s
    WHERE s.pool = parts[1]::int4 AND s.job_id = parts[2]::int8 AND s.step = 0 AND s.review
    ON CONFLICT DO NOTHING;
END
$$;

-- Applies that request. The caller holds the pool's lock.
CREATE OR REPLACE FUNCTION sched.end_review(in_pool int4, in_job_id int8, in_task_index int8, in_branch text)
RETURNS void LANGUAGE plpgsql AS $$
BEGIN
    UPDATE sched.success s SET review = CASE WHEN NOT EXISTS (
        SELECT 1 FROM sched.input i WHERE i.pool = in_pool AND i.job_id = in_job_id
        AND i.task_index = in_task_index AND i.attempt = s.attempt) THEN 'dropped' END
    WHERE s.pool = in_pool AND s.job_id = in_job_id AND s.task_index = in_task_index
      AND s.branch = in_branch AND s.review = 'open';
    IF NOT FOUND THEN
        RETURN;
    END IF;
    PERFORM sched.defer_task_followers(in_pool, in_job_id, in_task_index, in_task_index);
    PERFORM sched.defer_followers(in_pool, in_job_id) FROM sched.job j
    WHERE j.pool = in_pool AND j.job_id = in_job_id AND j.finished_at IS NOT NULL;
END
$$;

-- True while a branch of the job waits for its review. Such a job does not expire.
CREATE OR REPLACE FUNCTION sched.awaits_review(in_pool int4, in_job_id int8)
RETURNS bool LANGUAGE plpgsql AS $$
BEGIN
    RETURN EXISTS (SELECT 1 FROM sched.success s WHERE s.pool = in_pool AND s.job_id = in_job_id
                   AND s.review IS NOT NULL AND s.review = 'open');
END
$$;
