-- Pipelines: one user's jobs that run after an atomic job, directly or not.

-- Records the dependencies of a new job that belong to a pipeline. The caller holds the pool's lock.
CREATE OR REPLACE FUNCTION sched.join_pipeline(in_pool int4, in_job_id int8, in_after int8[])
RETURNS void LANGUAGE plpgsql AS $$
DECLARE
    j record;
BEGIN
    SELECT x.user_name, x.conditions INTO j FROM sched.job x
    JOIN sched.step s ON s.pool = in_pool AND s.job_id = in_job_id AND s.step = 0
    WHERE x.pool = in_pool AND x.job_id = in_job_id
      -- An interactive job and an array of gangs cannot run again.
      AND x.members IS NULL AND s.controls ->> 'steps' IS DISTINCT FROM 'client';
    IF j.conditions ? 'after_tasks' THEN
        in_after := in_after
            || ARRAY(SELECT a::int8 FROM jsonb_array_elements_text(j.conditions -> 'after_corresponding') a)
            || ARRAY(SELECT (e ->> 'job_id')::int8 FROM jsonb_array_elements(j.conditions -> 'after_tasks') e
                     WHERE e ->> 'kind' = 'success');
    END IF;
    INSERT INTO sched.follower (pool, job_id, after_job_id)
    SELECT in_pool, in_job_id, a FROM unnest(in_after) a
    WHERE j.conditions ->> a::text IS DISTINCT FROM 'failure'
      AND (EXISTS (SELECT 1 FROM sched.step s WHERE s.pool = in_pool AND s.job_id = a AND s.step = 0 AND s.atomic)
           OR EXISTS (SELECT 1 FROM sched.follower f WHERE f.pool = in_pool AND f.job_id = a))
      AND EXISTS (SELECT 1 FROM sched.job b WHERE b.pool = in_pool AND b.job_id = a AND b.user_name = j.user_name)
      AND NOT EXISTS (SELECT 1 FROM sched.step s WHERE s.pool = in_pool AND s.job_id = a AND s.step = 0
                      AND s.controls ->> 'steps' = 'client')
    ON CONFLICT DO NOTHING;
END
$$;

-- These jobs with all that run after them, or with all that they run after. The search ends beyond 1000 jobs.
CREATE OR REPLACE FUNCTION sched.relatives(in_pool int4, in_jobs int8[], in_are_later bool)
RETURNS int8[] LANGUAGE plpgsql STABLE AS $$
DECLARE
    reached int8[] := in_jobs;
    visited int4 := 0;
    current int8;
BEGIN
    WHILE visited < cardinality(reached) AND cardinality(reached) <= 1000 LOOP
        visited := visited + 1;
        current := reached[visited];
        IF in_are_later THEN
            reached := reached || ARRAY(SELECT f.job_id FROM sched.follower f
                WHERE f.pool = in_pool AND f.after_job_id = current AND f.job_id <> ALL (reached) LIMIT 1000);
        ELSE
            reached := reached || ARRAY(SELECT f.after_job_id FROM sched.follower f
                WHERE f.pool = in_pool AND f.job_id = current AND f.after_job_id <> ALL (reached));
        END IF;
    END LOOP;
    RETURN reached;
END
$$;

-- A job, the jobs that it runs after, and all that run after any of them.
CREATE OR REPLACE FUNCTION sched.pipeline(in_pool int4, in_job_id int8)
RETURNS TABLE (job_id int8, is_atomic bool, is_cancelled bool, after int8[]) LANGUAGE plpgsql AS $$
DECLARE
    ids int8[] := sched.relatives(in_pool, sched.relatives(in_pool, ARRAY[in_job_id], false), true);
BEGIN
    PERFORM sched.require_job(in_pool, in_job_id);
    PERFORM sched.require(cardinality(ids) <= 1000, 'the job''s pipeline has more than 1000 jobs');
    RETURN QUERY
    SELECT j.job_id,
           EXISTS (SELECT 1 FROM sched.step s
                   WHERE s.pool = in_pool AND s.job_id = j.job_id AND s.step = 0 AND s.atomic),
           j.state = 'cancelled',
           ARRAY(SELECT f.after_job_id FROM sched.follower f WHERE f.pool = in_pool AND f.job_id = j.job_id)
    FROM sched.job j WHERE j.pool = in_pool AND j.job_id = ANY (ids) AND NOT j.expired ORDER BY j.job_id;
END
$$;

-- Makes a job that runs again as a whole wait for the jobs before it that run again too. The caller
-- holds the pool's lock.
CREATE OR REPLACE FUNCTION sched.await_pipeline(in_pool int4, in_job_id int8)
RETURNS void LANGUAGE plpgsql AS $$
DECLARE
    kinds jsonb := (SELECT j.conditions FROM sched.job j WHERE j.pool = in_pool AND j.job_id = in_job_id);
BEGIN
    INSERT INTO sched.dependency (pool, job_id, after_job_id, kind)
    SELECT in_pool, in_job_id, f.after_job_id, kinds ->> f.after_job_id::text FROM sched.follower f
    WHERE f.pool = in_pool AND f.job_id = in_job_id AND EXISTS (
        SELECT 1 FROM sched.job b WHERE b.pool = in_pool AND b.job_id = f.after_job_id AND b.finished_at IS NULL)
    ON CONFLICT DO NOTHING;
END
$$;
