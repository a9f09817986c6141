-- Where tasks may run, and where they do: named workers, conditions, drains and allocations.

-- The workers that a restricted queue entry may use. The result of a placement condition counts only
-- until the next replica starts, so two replicas never rely on the same state.
CREATE OR REPLACE FUNCTION sched.allowed_workers(in_pool int4, in_job_id int8, in_task_index int8)
RETURNS int4[] LANGUAGE plpgsql AS $$
DECLARE
    e record;
BEGIN
    SELECT s.controls, CASE WHEN q.allowed_at = coalesce(p.replica_starts, 0) THEN q.allowed END AS allowed
    INTO e FROM sched.queue q, sched.task t, sched.step s, sched.pool p
    WHERE q.pool = in_pool AND q.job_id = in_job_id AND q.task_index = in_task_index
      AND t.pool = in_pool AND t.job_id = in_job_id AND t.task_index = in_task_index
      AND s.pool = in_pool AND s.job_id = in_job_id AND s.step = t.step AND p.pool = in_pool;
    RETURN ARRAY(SELECT w.worker_id FROM sched.worker w WHERE w.pool = in_pool AND w.state = 'ready'
        AND ((e.controls -> 'workers') ? w.name) IS NOT FALSE
        AND ((e.controls -> 'exclude') ? w.name) IS NOT TRUE
        AND (NOT e.controls ? 'placement' OR w.worker_id = ANY (e.allowed)));
END
$$;

CREATE OR REPLACE FUNCTION sched.set_drain(in_pool int4, in_worker_id int4, in_reason text)
RETURNS void LANGUAGE plpgsql AS $$
BEGIN
    UPDATE sched.worker w SET drain_reason = in_reason,
        state = CASE WHEN in_reason IS NULL THEN 'ready' ELSE 'draining' END
    WHERE w.pool = in_pool AND w.worker_id = in_worker_id AND w.state IN ('ready', 'draining');
    IF NOT FOUND THEN
        RAISE EXCEPTION 'worker % is not in the pool', in_worker_id USING ERRCODE = 'P0002';
    END IF;
END
$$;

-- Gives a worker no further task, and moves its replicas. A reason of NULL ends the drain.
CREATE OR REPLACE FUNCTION sched.drain(in_pool int4, in_worker_id int4, in_reason text)
RETURNS void LANGUAGE plpgsql AS $$
DECLARE
    at_time timestamptz := sched.lock_pool(in_pool);
    replica int8;
BEGIN
    PERFORM sched.require(coalesce(length(in_reason), 0) <= 255, 'a reason has at most 255 characters');
    IF EXISTS (SELECT 1 FROM sched.worker w WHERE w.pool = in_pool AND w.worker_id = in_worker_id
               AND w.state = 'draining' AND w.is_stopping) AND in_reason IS NULL THEN
        RAISE EXCEPTION 'worker % is stopping', in_worker_id USING ERRCODE = '55000',
            HINT = 'start it again with `dbos worker`';
    END IF;
    PERFORM sched.set_drain(in_pool, in_worker_id, in_reason);
    FOR replica IN SELECT r.job_id FROM sched.running r WHERE r.pool = in_pool
                   AND r.worker_id = in_worker_id AND r.is_service AND in_reason IS NOT NULL
    LOOP
        PERFORM sched.stop_attempts(in_pool, replica, 'worker_stopped');
    END LOOP;
    PERFORM sched.retry_unfit(in_pool);
    PERFORM sched.dispatch(in_pool, at_time);
END
$$;

-- Where the members of a running gang listen, and the secret that lets its owner start steps there.
CREATE OR REPLACE FUNCTION sched.allocation(in_pool int4, in_proof uuid, in_job_id int8)
RETURNS TABLE (peers text, secret text) LANGUAGE plpgsql AS $$
BEGIN
    PERFORM sched.authorize(in_pool, in_proof, in_job_id);
    IF current_setting('dbos.login_job', true) <> '' THEN
        RAISE EXCEPTION 'a sandboxed task starts no step in another job' USING ERRCODE = '42501';
    END IF;
    RETURN QUERY SELECT r.peers, k.secret FROM sched.running r, sched.gang_key k
    WHERE r.pool = in_pool AND r.job_id = in_job_id AND r.task_index = 0
      AND k.pool = in_pool AND k.job_id = in_job_id;
END
$$;
