-- A rollback of the cluster takes a pool's rows back, but not what workers and branches remember.
--
-- Each change that they see, such as a new id or an order, counts in sched.pool and in sched.issued.
-- A rollback leaves that table alone, so different counts reveal it. The pool then continues after
-- the highest ids, and its workers end their tasks and join again. The caller holds the pool's lock.

CREATE OR REPLACE FUNCTION sched.count_exchange(in_pool int4) RETURNS void LANGUAGE plpgsql AS $$
DECLARE
    p record;
BEGIN
    UPDATE sched.pool x SET exchanges = x.exchanges + 1 WHERE x.pool = in_pool
    RETURNING x.exchanges, x.last_job_id, x.last_worker_id INTO p;
    INSERT INTO sched.issued VALUES (in_pool, p.exchanges, p.last_job_id, p.last_worker_id)
    ON CONFLICT (pool) DO UPDATE SET exchanges = excluded.exchanges,
        last_job_id = excluded.last_job_id, last_worker_id = excluded.last_worker_id;
END
$$;

CREATE OR REPLACE FUNCTION sched.follow_rollback(in_pool int4, in_now timestamptz)
RETURNS void LANGUAGE plpgsql AS $$
DECLARE
    counted  int8 := (SELECT x.exchanges FROM sched.issued x WHERE x.pool = in_pool);
    issued   record;
    length_s float8;
BEGIN
    SELECT p.lease_s INTO length_s FROM sched.pool p WHERE p.pool = in_pool AND p.exchanges <> counted;
    IF NOT FOUND THEN
        RETURN;
    END IF;
    SELECT x.last_job_id, x.last_worker_id INTO issued FROM sched.issued x WHERE x.pool = in_pool;
    UPDATE sched.pool p SET exchanges = counted,
        last_job_id = greatest(p.last_job_id, issued.last_job_id),
        last_worker_id = greatest(p.last_worker_id, issued.last_worker_id),
        first_worker_id = greatest(p.last_worker_id, issued.last_worker_id) + 1
    WHERE p.pool = in_pool;
    -- S2: a worker may hold a lease that the rows no longer show.
    DELETE FROM sched.lease l WHERE l.pool = in_pool;
    UPDATE sched.worker w SET state = 'draining', quiet_lease_s = NULL,
        lease_until = in_now + make_interval(secs => length_s)
    WHERE w.pool = in_pool AND w.state IN ('ready', 'draining');
END
$$;

-- The kernel calls this in a rollback, over the rows of the earlier time. A pool keeps its sandbox rule.
CREATE OR REPLACE FUNCTION sched.pool_on_rollback(in_earlier jsonb, in_later jsonb)
RETURNS TABLE (kind text, name text, change text) LANGUAGE plpgsql AS $$
DECLARE
    p record;
BEGIN
    FOR p IN SELECT l.pool, l.sandbox FROM jsonb_to_recordset(in_later) AS l (pool int4, sandbox jsonb)
             LEFT JOIN jsonb_to_recordset(in_earlier) AS e (pool int4, sandbox jsonb) ON e.pool = l.pool
             WHERE l.sandbox IS NOT NULL AND l.sandbox IS DISTINCT FROM e.sandbox
    LOOP
        INSERT INTO sched.pool (pool, sandbox) VALUES (p.pool, p.sandbox)
        ON CONFLICT (pool) DO UPDATE SET sandbox = excluded.sandbox;
        RETURN QUERY SELECT 'pool', p.pool::text, 'its sandbox rule stays';
    END LOOP;
END
$$;
