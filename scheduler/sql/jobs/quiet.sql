-- Quiet workers: an idle worker of an idle pool writes nothing. Only the kernel has them.
--
-- sched.rest moves the worker's lease_until ten minutes ahead. Its real lease, sched.lease_end, then
-- runs from its last sched.beat, which the pool's leader holds in memory. A new leader counts from
-- its own start.
--
-- S2: a quiet worker has no task. A scheduling pass first writes the real leases back, and a worker
-- gets its orders only from sched.sync, which renews the lease in its row.

-- True if a sync would have nothing to do, except to notice a lost worker.
CREATE OR REPLACE FUNCTION sched.is_at_rest(in_pool int4) RETURNS bool LANGUAGE plpgsql AS $$
DECLARE
    p record;
BEGIN
    SELECT x.fit_round, x.exchanges, now() - x.keep AS expired_before INTO p
    FROM sched.pool x WHERE x.pool = in_pool;
    RETURN FOUND AND NOT (
        EXISTS (SELECT 1 FROM sched.queue q WHERE q.pool = in_pool AND q.hold = '')
        OR EXISTS (SELECT 1 FROM sched.queue q
                   WHERE q.pool = in_pool AND q.hold = 'time' AND q.queued_at <= now())
        OR EXISTS (SELECT 1 FROM sched.queue q
                   WHERE q.pool = in_pool AND q.hold = 'unfit' AND q.fit_round < p.fit_round)
        OR EXISTS (SELECT 1 FROM sched.request r WHERE r.pool = in_pool)
        OR EXISTS (SELECT 1 FROM sched.backlog b WHERE b.pool = in_pool)
        OR EXISTS (SELECT 1 FROM sched.refusal f WHERE f.pool = in_pool)
        OR EXISTS (SELECT 1 FROM sched.notice n WHERE n.pool = in_pool
                   AND (n.retry_at IS NULL OR n.retry_at <= now()))
        OR EXISTS (SELECT 1 FROM sched.hook_call c WHERE c.pool = in_pool AND c.due_at <= now())
        OR EXISTS (SELECT 1 FROM sched.service s WHERE s.pool = in_pool)
        OR EXISTS (SELECT 1 FROM sched.cron c WHERE c.pool = in_pool AND c.next_at <= now()
                   AND NOT sched.is_inherited(c.enabled_at))
        OR EXISTS (SELECT 1 FROM sched.queue q WHERE q.pool = in_pool AND q.hold = 'restore'
                   AND NOT sched.is_inherited(NULL))
        OR EXISTS (SELECT 1 FROM sched.job j WHERE j.pool = in_pool AND j.finished_at IS NOT NULL
                   AND j.finished_at < p.expired_before AND NOT sched.awaits_review(in_pool, j.job_id))
        OR EXISTS (SELECT 1 FROM sched.issued i WHERE i.pool = in_pool AND i.exchanges <> p.exchanges));
END
$$;

-- Makes an idle worker quiet, or lets it stay so. Returns the length of its lease in seconds. NULL:
-- it must go on with sched.sync.
CREATE OR REPLACE FUNCTION sched.rest(in_pool int4, in_worker_id int4)
RETURNS float8 LANGUAGE plpgsql AS $$
DECLARE
    at_time  timestamptz := sched.lock_pool(in_pool);
    length_s float8;
BEGIN
    IF NOT sched.is_at_rest(in_pool) OR EXISTS (
        SELECT 1 FROM sched.running r WHERE r.pool = in_pool AND r.worker_id = in_worker_id)
    THEN
        RETURN NULL;
    END IF;
    SELECT p.lease_s INTO length_s FROM sched.pool p
    WHERE p.pool = in_pool AND p.first_worker_id <= in_worker_id;
    IF NOT FOUND OR dbos_heartbeat('sched.worker', in_pool, in_worker_id) IS NULL THEN
        RETURN NULL;
    END IF;
    UPDATE sched.worker w SET quiet_lease_s = length_s, last_seen = at_time,
        lease_until = at_time + make_interval(secs => length_s + 600)
    WHERE w.pool = in_pool AND w.worker_id = in_worker_id AND w.state IN ('ready', 'draining');
    IF NOT FOUND THEN
        RETURN NULL;
    END IF;
    UPDATE sched.pool p SET has_quiet = true WHERE p.pool = in_pool AND NOT p.has_quiet;
    RETURN length_s;
END
$$;

-- A quiet worker's heartbeat. It writes nothing and takes no lock. False: the worker must sync.
CREATE OR REPLACE FUNCTION sched.beat(in_pool int4, in_worker_id int4)
RETURNS bool LANGUAGE plpgsql AS $$
BEGIN
    PERFORM 1 FROM sched.worker w WHERE w.pool = in_pool AND w.worker_id = in_worker_id
        AND w.quiet_lease_s = (SELECT p.lease_s FROM sched.pool p WHERE p.pool = in_pool)
        AND w.lease_until > now() + make_interval(secs => w.quiet_lease_s);
    IF NOT FOUND THEN
        RETURN false;
    ELSIF dbos_heartbeat('sched.worker', in_pool, in_worker_id) IS NULL THEN
        RETURN false;
    END IF;
    -- As with sched.maintain, one worker in 400 ms looks at the pool.
    IF dbos_last_heartbeat('sched.pool', in_pool, 0)
       BETWEEN now() - interval '400 milliseconds' AND now()
    THEN
        RETURN true;
    END IF;
    PERFORM dbos_heartbeat('sched.pool', in_pool, 0);
    RETURN sched.is_at_rest(in_pool) AND NOT EXISTS (
        SELECT 1 FROM sched.worker w WHERE w.pool = in_pool AND w.state IN ('ready', 'draining')
        AND sched.lease_end(in_pool, w.worker_id, w.lease_until, w.quiet_lease_s) < now());
END
$$;

-- Writes the real leases of all quiet workers into their rows. The caller holds the pool's lock.
CREATE OR REPLACE FUNCTION sched.wake_workers(in_pool int4) RETURNS void LANGUAGE plpgsql AS $$
BEGIN
    UPDATE sched.worker w SET quiet_lease_s = NULL,
        last_seen = sched.heard_at('sched.worker', in_pool, w.worker_id),
        lease_until = sched.lease_end(in_pool, w.worker_id, w.lease_until, w.quiet_lease_s)
    WHERE w.pool = in_pool AND w.state IN ('ready', 'draining') AND w.quiet_lease_s IS NOT NULL;
    UPDATE sched.pool p SET has_quiet = false WHERE p.pool = in_pool;
END
$$;
