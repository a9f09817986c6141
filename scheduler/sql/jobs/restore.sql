-- A cluster that was restored from a backup holds the original's work, which may still run there.
--
-- The kernel stores the time of the restore as dbos.held_before, until `dbos backup release` or a
-- takeover resets it. No job, schedule or version of a service from before that time starts anything.

-- A NULL time is older than any restore.
CREATE OR REPLACE FUNCTION sched.is_inherited(in_created_at timestamptz) RETURNS bool LANGUAGE sql STABLE AS $$
    SELECT CASE WHEN current_setting('dbos.held_before', true) <> ''
                THEN coalesce(date_part('epoch', in_created_at), 0) < current_setting('dbos.held_before', true)::float8
                ELSE false END
$$;

-- Takes up to 500 inherited entries out of their lanes, so that they hide no new job. After the
-- release it returns them. The caller holds the pool's lock.
CREATE OR REPLACE FUNCTION sched.follow_restore(in_pool int4) RETURNS void LANGUAGE plpgsql AS $$
DECLARE
    q record;
BEGIN
    IF NOT sched.is_inherited(NULL) THEN
        FOR q IN SELECT x.job_id, x.task_index FROM sched.queue x
                 WHERE x.pool = in_pool AND x.hold = 'restore' LIMIT 500
        LOOP
            PERFORM sched.lift_hold(in_pool, q.job_id, q.task_index);
        END LOOP;
        RETURN;
    END IF;
    FOR q IN SELECT x.job_id, x.task_index FROM sched.queue x
             JOIN sched.job j ON j.pool = in_pool AND j.job_id = x.job_id
             WHERE x.pool = in_pool AND x.hold IN ('', 'unfit') AND sched.is_inherited(j.submitted_at) LIMIT 500
    LOOP
        UPDATE sched.queue x SET hold = 'restore'
        WHERE x.pool = in_pool AND x.job_id = q.job_id AND x.task_index = q.task_index;
        UPDATE sched.pool p SET reserved_job_id = NULL WHERE p.pool = in_pool AND p.reserved_job_id = q.job_id;
    END LOOP;
END
$$;
