-- Requests: how an explicit transaction submits, cancels and retries jobs without the pool's lock.
--
-- A client may keep such a transaction open for any time (S4). The procedure therefore writes only
-- new rows, one of them in sched.request. A worker applies the request after the commit.
--
-- The job's id comes from a sequence, because a transaction can neither wait for the pool's counter
-- nor read it without a conflict. The two sources never meet: the sequence gives the multiples of
-- 1000, and the counter skips them. Each follows the other, so ids stay in order of submission.

-- Moves the sequence up to the pool's counter. A worker calls this when the counter has passed a
-- multiple of 1000. It does not use setval, which could undo a concurrent nextval.
CREATE OR REPLACE FUNCTION sched.advance_reserved_ids(in_pool int4)
RETURNS void LANGUAGE plpgsql AS $$
DECLARE
    wanted  int8 := (SELECT p.last_job_id / 1000 FROM sched.pool p WHERE p.pool = in_pool);
    reached int8 := (SELECT s.last_value FROM sched.job_thousands s);
BEGIN
    WHILE reached < wanted LOOP
        reached := nextval('sched.job_thousands');
    END LOOP;
END
$$;

CREATE OR REPLACE FUNCTION sched.add_request(
    in_pool int4, in_job_id int8, in_action text, in_after int8[])
RETURNS void LANGUAGE plpgsql AS $$
BEGIN
    INSERT INTO sched.request (pool, requested_at, job_id, action, after)
    VALUES (in_pool, clock_timestamp(), in_job_id, in_action, in_after);
END
$$;

-- Applies the 64 oldest requests, of one job or with NULL of all. The caller holds the pool's lock.
CREATE OR REPLACE FUNCTION sched.apply_requests(in_pool int4, in_now timestamptz, in_job_id int8)
RETURNS void LANGUAGE plpgsql AS $$
DECLARE
    r        record;
    order_id int8;
BEGIN
    FOR r IN SELECT x.requested_at, x.job_id, x.action, x.after, x.arguments FROM sched.request x
             WHERE x.pool = in_pool AND (in_job_id IS NULL OR x.job_id = in_job_id)
             ORDER BY x.requested_at, x.job_id, x.action LIMIT 64
    LOOP
        DELETE FROM sched.request x WHERE x.pool = in_pool AND x.requested_at = r.requested_at
            AND x.job_id = r.job_id AND x.action = r.action;
        IF r.action = 'continue' THEN
            NULL;  -- The caller's sched.dispatch goes on with the backlog.
        ELSIF r.action = 'admit' THEN
            UPDATE sched.pool p SET last_job_id = greatest(p.last_job_id, r.job_id),
                                    admitted_requests = p.admitted_requests + 1
            WHERE p.pool = in_pool RETURNING p.last_job_id + p.admitted_requests INTO order_id;
            UPDATE sched.job j SET admission = order_id WHERE j.pool = in_pool AND j.job_id = r.job_id;
            PERFORM sched.admit_job(in_pool, in_now, r.job_id, r.after);
        ELSIF r.action = 'rerun' THEN
            PERFORM sched.requeue_tasks(in_pool, in_now, r.job_id, r.after);
        ELSIF r.action = 'end review' THEN
            PERFORM sched.end_review(in_pool, r.job_id, (r.arguments ->> 'task_index')::int8,
                                     r.arguments ->> 'branch');
        ELSIF r.action = 'cancel' THEN
            PERFORM sched.cancel_job(in_pool, in_now, r.job_id);
        ELSIF r.arguments IS NOT NULL THEN
            BEGIN
                PERFORM sched.check_control(in_pool, r.job_id, r.action, r.arguments);
                PERFORM sched.apply_control(in_pool, in_now, r.job_id, r.action, r.arguments);
            EXCEPTION WHEN SQLSTATE '55000' OR SQLSTATE '53400' OR SQLSTATE 'P0002' OR data_exception THEN
                NULL;  -- The job has moved on since the request.
            END;
        ELSE
            BEGIN
                PERFORM sched.check_retry(in_pool, r.job_id);
                PERFORM sched.requeue_job(in_pool, in_now, r.job_id);
            EXCEPTION WHEN SQLSTATE '55000' OR SQLSTATE '22023' OR SQLSTATE 'P0002' THEN
                NULL;  -- The job has been retried or has expired since the request.
            END;
        END IF;
    END LOOP;
END
$$;
