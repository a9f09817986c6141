-- A pool that belongs to one run of a benchmark.

-- Creates the pool. Returns false if it exists.
CREATE OR REPLACE FUNCTION sched.bench_create_pool(in_pool int4) RETURNS bool LANGUAGE plpgsql AS $$
BEGIN
    INSERT INTO sched.pool (pool) VALUES (in_pool) ON CONFLICT DO NOTHING;
    RETURN FOUND;
END
$$;

CREATE OR REPLACE FUNCTION sched.bench_remove_job(in_pool int4, in_job_id int8)
RETURNS void LANGUAGE plpgsql AS $$
BEGIN
    UPDATE sched.job j SET expired = true WHERE j.pool = in_pool AND j.job_id = in_job_id;
    WHILE sched.purge(in_pool, in_job_id) LOOP
    END LOOP;
END
$$;

-- Removes some jobs of the pool, or the pool itself once it has none. True: call it again.
CREATE OR REPLACE FUNCTION sched.bench_remove_pool(in_pool int4) RETURNS bool LANGUAGE plpgsql AS $$
DECLARE
    id int8;
BEGIN
    FOR id IN SELECT j.job_id FROM sched.job j WHERE j.pool = in_pool LIMIT 8 LOOP
        PERFORM sched.bench_remove_job(in_pool, id);
    END LOOP;
    IF FOUND THEN
        RETURN true;
    END IF;
    DELETE FROM sched.queue x WHERE x.pool = in_pool;
    DELETE FROM sched.running x WHERE x.pool = in_pool;
    DELETE FROM sched.reservation x WHERE x.pool = in_pool;
    DELETE FROM sched.account x WHERE x.pool = in_pool;
    DELETE FROM sched.model x WHERE x.pool = in_pool;
    DELETE FROM sched.lease x WHERE x.pool = in_pool;
    DELETE FROM sched.worker x WHERE x.pool = in_pool;
    DELETE FROM sched.pool x WHERE x.pool = in_pool;
    DELETE FROM sched.issued x WHERE x.pool = in_pool;
    RETURN false;
END
$$;
