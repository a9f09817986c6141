-- Removal of jobs that ended longer ago than the pool's `keep`. Any worker runs it.

-- Marks the job that is due next as expired, and returns its id. NULL: none is due. An expired job
-- no longer exists for users, so its rows can go in several transactions.
CREATE OR REPLACE FUNCTION sched.expire(in_pool int4) RETURNS int8 LANGUAGE plpgsql AS $$
DECLARE
    cutoff timestamptz := sched.lock_pool(in_pool);
    id     int8;
BEGIN
    SELECT cutoff - p.keep INTO cutoff FROM sched.pool p WHERE p.pool = in_pool;
    SELECT j.job_id INTO id FROM sched.job j
    WHERE j.pool = in_pool AND j.finished_at IS NOT NULL AND j.finished_at < cutoff
    ORDER BY j.finished_at LIMIT 1;
    UPDATE sched.job j SET expired = true WHERE j.pool = in_pool AND j.job_id = id;
    RETURN id;
END
$$;

-- Deletes part of an expired job's output. True: call it again.
CREATE OR REPLACE FUNCTION sched.purge_output(in_job_id int8, in_pool int4)
RETURNS bool LANGUAGE plpgsql AS $$
BEGIN
    DELETE FROM sched.output o WHERE o.job_id = in_job_id AND o.pool = in_pool AND o.position IN (
        SELECT x.position FROM sched.output x WHERE x.job_id = in_job_id AND x.pool = in_pool
        ORDER BY x.position LIMIT 128);
    IF FOUND THEN
        RETURN true;
    END IF;
    DELETE FROM sched.output_size s WHERE s.job_id = in_job_id AND s.pool = in_pool;
    RETURN false;
END
$$;

-- Deletes part of an expired job's other rows, the job's own last. True: call it again.
CREATE OR REPLACE FUNCTION sched.purge(in_pool int4, in_job_id int8)
RETURNS bool LANGUAGE plpgsql AS $$
DECLARE
    last int8;
BEGIN
    PERFORM sched.lock_pool(in_pool);
    PERFORM 1 FROM sched.job j WHERE j.pool = in_pool AND j.job_id = in_job_id AND j.expired;
    IF NOT FOUND THEN
        RETURN false;
    END IF;
    SELECT max(x.task_index) INTO last FROM (
        SELECT t.task_index FROM sched.task t WHERE t.pool = in_pool AND t.job_id = in_job_id
        ORDER BY t.task_index LIMIT 500) x;
    IF last IS NOT NULL THEN
        DELETE FROM sched.attempt a
        WHERE a.pool = in_pool AND a.job_id = in_job_id AND a.task_index <= last;
        DELETE FROM sched.edge e
        WHERE e.pool = in_pool AND e.job_id = in_job_id AND e.task_index <= last;
        DELETE FROM sched.task t
        WHERE t.pool = in_pool AND t.job_id = in_job_id AND t.task_index <= last;
        RETURN true;
    END IF;
    DELETE FROM sched.step s WHERE s.pool = in_pool AND s.job_id = in_job_id;
    DELETE FROM sched.launch l WHERE l.pool = in_pool AND l.job_id = in_job_id;
    DELETE FROM sched.environment v WHERE v.pool = in_pool AND v.job_id = in_job_id;
    DELETE FROM sched.dependency d WHERE d.pool = in_pool AND d.job_id = in_job_id;
    DELETE FROM sched.job j WHERE j.pool = in_pool AND j.job_id = in_job_id;
    RETURN false;
END
$$;
