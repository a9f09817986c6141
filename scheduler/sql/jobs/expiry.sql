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
      AND NOT EXISTS (SELECT 1 FROM sched.notice n WHERE n.pool = in_pool AND n.job_id = j.job_id)
      AND NOT EXISTS (SELECT 1 FROM sched.backlog b WHERE b.pool = in_pool AND b.job_id = j.job_id)
      AND NOT EXISTS (SELECT 1 FROM sched.task_backlog b WHERE b.pool = in_pool AND b.job_id = j.job_id)
      AND NOT sched.awaits_review(in_pool, j.job_id)
      -- A gang holds the attempts of its array's task.
      AND (j.array_id IS NULL OR NOT EXISTS (
          SELECT 1 FROM sched.job a WHERE a.pool = in_pool AND a.job_id = j.array_id))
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
    IF to_regclass('sched.output_reader') IS NOT NULL THEN
        DELETE FROM sched.output_reader r WHERE r.job_id = in_job_id AND r.pool = in_pool;
    END IF;
    DELETE FROM sched.output_size s WHERE s.job_id = in_job_id AND s.pool = in_pool;
    RETURN false;
END
$$;

-- Passes the attempts up to the task in_last, or with NULL the job itself, to the history service.
-- That service creates the table sched.expired and captures its events, so the rows need not stay.
CREATE OR REPLACE FUNCTION sched.hand_over(in_pool int4, in_job_id int8, in_last int8)
RETURNS void LANGUAGE plpgsql AS $$
DECLARE
    whole   jsonb;
    readers jsonb := '[]';
BEGIN
    SELECT to_jsonb(j) INTO whole FROM sched.job j WHERE j.pool = in_pool AND j.job_id = in_job_id;
    IF to_regclass('sched.job_owner') IS NOT NULL THEN
        SELECT coalesce(jsonb_agg(x.name), '[]') INTO readers FROM (
            SELECT sched.owner_of(in_pool, in_job_id) AS name
            UNION ALL
            SELECT sched.same_role(r.role_name, r.role_id) FROM sched.job_reader r
            WHERE r.pool = in_pool AND r.job_id = in_job_id) x
        WHERE x.name IS NOT NULL;
    END IF;
    IF in_last IS NULL THEN
        INSERT INTO sched.expired VALUES (in_pool, in_job_id, 0, 0, 'sched.job', whole);
    ELSE
        INSERT INTO sched.expired
        SELECT in_pool, in_job_id, a.task_index, a.attempt, 'sched.attempt',
               to_jsonb(a) || jsonb_build_object('host', w.host, 'readers', readers,
                                                 'command', left(s.command::text, 4096))
        FROM sched.attempt a
        LEFT JOIN sched.worker w ON w.pool = in_pool AND w.worker_id = a.worker_id
        LEFT JOIN sched.task t
            ON t.pool = in_pool AND t.job_id = in_job_id AND t.task_index = a.task_index
        LEFT JOIN sched.step s ON s.pool = in_pool AND s.job_id = in_job_id AND s.step = t.step
        WHERE a.pool = in_pool AND a.job_id = in_job_id AND a.task_index <= in_last;
    END IF;
    DELETE FROM sched.expired e WHERE e.pool = in_pool AND e.job_id = in_job_id;
END
$$;

-- Deletes part of an expired job's other rows, the job's own last. True: call it again.
CREATE OR REPLACE FUNCTION sched.purge(in_pool int4, in_job_id int8)
RETURNS bool LANGUAGE plpgsql AS $$
DECLARE
    last int8;
    old  record;
BEGIN
    PERFORM sched.lock_pool(in_pool);
    PERFORM 1 FROM sched.job j WHERE j.pool = in_pool AND j.job_id = in_job_id AND j.expired;
    IF NOT FOUND THEN
        RETURN false;
    END IF;
    FOR old IN SELECT i.task_index, i.attempt, i.position FROM sched.input i
               WHERE i.pool = in_pool AND i.job_id = in_job_id LIMIT 500
    LOOP
        DELETE FROM sched.input i WHERE i.pool = in_pool AND i.job_id = in_job_id
            AND i.task_index = old.task_index AND i.attempt = old.attempt AND i.position = old.position;
    END LOOP;
    IF FOUND THEN
        RETURN true;
    END IF;
    FOR old IN SELECT w.table_oid, w.name, w.user_name, w.task_index, w.attempt, w.part FROM sched.written w
               WHERE w.pool = in_pool AND w.job_id = in_job_id LIMIT 100
    LOOP
        DELETE FROM sched.written w WHERE w.pool = in_pool AND w.job_id = in_job_id
            AND w.table_oid = old.table_oid AND w.name = old.name AND w.user_name = old.user_name
            AND w.task_index = old.task_index AND w.attempt = old.attempt AND w.part = old.part;
    END LOOP;
    IF FOUND THEN
        RETURN true;
    END IF;
    SELECT max(x.task_index) INTO last FROM (
        SELECT t.task_index FROM sched.task t WHERE t.pool = in_pool AND t.job_id = in_job_id
        ORDER BY t.task_index LIMIT 500) x;
    IF to_regclass('sched.expired') IS NOT NULL THEN
        PERFORM sched.hand_over(in_pool, in_job_id, last);
    END IF;
    IF last IS NOT NULL THEN
        DELETE FROM sched.attempt a
        WHERE a.pool = in_pool AND a.job_id = in_job_id AND a.task_index <= last;
        DELETE FROM sched.success s
        WHERE s.pool = in_pool AND s.job_id = in_job_id AND s.task_index <= last;
        DELETE FROM sched.slurm_id s
        WHERE s.pool = in_pool AND s.job_id = in_job_id AND s.task_index <= last;
        DELETE FROM sched.task_dependency d
        WHERE d.pool = in_pool AND d.job_id = in_job_id AND d.task_index <= last;
        DELETE FROM sched.edge e
        WHERE e.pool = in_pool AND e.job_id = in_job_id AND e.task_index <= last;
        DELETE FROM sched.task t
        WHERE t.pool = in_pool AND t.job_id = in_job_id AND t.task_index <= last;
        RETURN true;
    END IF;
    DELETE FROM sched.gang_key k WHERE k.pool = in_pool AND k.job_id = in_job_id;
    DELETE FROM sched.step s WHERE s.pool = in_pool AND s.job_id = in_job_id;
    DELETE FROM sched.launch l WHERE l.pool = in_pool AND l.job_id = in_job_id;
    DELETE FROM sched.environment v WHERE v.pool = in_pool AND v.job_id = in_job_id;
    DELETE FROM sched.dependency d WHERE d.pool = in_pool AND d.job_id = in_job_id;
    DELETE FROM sched.follower f WHERE f.pool = in_pool AND f.job_id = in_job_id;
    DELETE FROM sched.job j WHERE j.pool = in_pool AND j.job_id = in_job_id;
    RETURN false;
END
$$;
