-- Hooks: functions that run once after each attempt of a pool, however that has ended.
--
-- A hook may be slow, fail or wait for a user's lock, so it never runs under the pool's lock. The end of
-- an attempt only adds a row to sched.hook_call. A worker claims that row for a few seconds, and then
-- calls the function in the transaction that deletes the row. After an error the claim runs out.

-- The qualified name of a hook's function. Workers run it with an administrator's rights.
CREATE OR REPLACE FUNCTION sched.hook_function(in_name text) RETURNS text LANGUAGE plpgsql STABLE AS $$
DECLARE
    f record;
BEGIN
    SELECT format('%I.%I', n.nspname, p.proname) AS name, r.rolsuper OR r.rolname = current_user AS is_trusted INTO f
    FROM pg_catalog.pg_proc p JOIN pg_catalog.pg_namespace n ON n.oid = p.pronamespace
    JOIN pg_catalog.pg_roles r ON r.oid = p.proowner
    WHERE p.oid = to_regprocedure(in_name || '(int4, int8, int8, int4)')::oid;
    IF NOT FOUND THEN
        RAISE EXCEPTION 'there is no function %(int4, int8, int8, int4)', in_name USING ERRCODE = 'P0002',
            HINT = 'a hook takes the pool, the id of the job, the index of the task and the number of the attempt';
    ELSIF NOT f.is_trusted THEN
        RAISE EXCEPTION 'an administrator must own the hook %', f.name USING ERRCODE = '42501';
    END IF;
    RETURN f.name;
END
$$;

CREATE OR REPLACE FUNCTION sched.add_hook(in_pool int4, in_function text) RETURNS void LANGUAGE plpgsql AS $$
BEGIN
    INSERT INTO sched.hook (pool, name) VALUES (in_pool, sched.hook_function(in_function)) ON CONFLICT DO NOTHING;
    PERFORM sched.require((SELECT count(*) FROM sched.hook h WHERE h.pool = in_pool) <= 16,
                          'a pool has at most 16 hooks');
END
$$;

-- The function may have been dropped. The workers discard its pending calls.
CREATE OR REPLACE FUNCTION sched.remove_hook(in_pool int4, in_function text) RETURNS void LANGUAGE plpgsql AS $$
BEGIN
    DELETE FROM sched.hook h WHERE h.pool = in_pool AND h.name IN (in_function, 'public.' || in_function);
    IF NOT FOUND THEN
        RAISE EXCEPTION 'pool % has no hook %', in_pool, in_function
            USING ERRCODE = 'P0002', HINT = 'the table sched.hook lists the hooks';
    END IF;
END
$$;

-- New calls come first. A call that has failed for as long as the pool keeps its jobs is discarded.
CREATE OR REPLACE FUNCTION sched.claim_hook_calls(in_pool int4)
RETURNS TABLE (name text, job_id int8, task_index int8, attempt int4) LANGUAGE plpgsql AS $$
DECLARE
    c record;
BEGIN
    FOR c IN SELECT x.name, x.job_id, x.task_index, x.attempt, x.ended_at, x.tries FROM sched.hook_call x
             WHERE x.pool = in_pool AND x.due_at <= now() ORDER BY x.due_at, x.ended_at LIMIT 32 FOR UPDATE SKIP LOCKED
    LOOP
        IF c.tries >= 600 AND c.ended_at < now() - (SELECT p.keep FROM sched.pool p WHERE p.pool = in_pool) THEN
            DELETE FROM sched.hook_call x WHERE x.pool = in_pool AND x.name = c.name AND x.job_id = c.job_id
                AND x.task_index = c.task_index AND x.attempt = c.attempt;
            CONTINUE;
        END IF;
        UPDATE sched.hook_call x SET tries = c.tries + 1, due_at = now() + make_interval(secs => least(3 + c.tries, 60))
        WHERE x.pool = in_pool AND x.name = c.name AND x.job_id = c.job_id AND x.task_index = c.task_index
          AND x.attempt = c.attempt;
        SELECT c.name, c.job_id, c.task_index, c.attempt INTO name, job_id, task_index, attempt;
        RETURN NEXT;
    END LOOP;
END
$$;

CREATE OR REPLACE FUNCTION sched.run_hook(in_pool int4, in_name text, in_job_id int8, in_task_index int8, in_attempt int4)
RETURNS void LANGUAGE plpgsql SET lock_timeout = '5s' AS $$
DECLARE
    callee text;
BEGIN
    PERFORM 1 FROM sched.hook_call x WHERE x.pool = in_pool AND x.name = in_name AND x.job_id = in_job_id
        AND x.task_index = in_task_index AND x.attempt = in_attempt FOR UPDATE SKIP LOCKED;
    IF NOT FOUND THEN
        RETURN;
    END IF;
    IF EXISTS (SELECT 1 FROM sched.hook h WHERE h.pool = in_pool AND h.name = in_name) THEN
        callee := sched.hook_function(in_name);
        PERFORM set_config('search_path', 'public, pg_temp', true);
        EXECUTE 'SELECT ' || callee || '($1, $2, $3, $4)' USING in_pool, in_job_id, in_task_index, in_attempt;
    END IF;
    DELETE FROM sched.hook_call x WHERE x.pool = in_pool AND x.name = in_name AND x.job_id = in_job_id
        AND x.task_index = in_task_index AND x.attempt = in_attempt;
END
$$;

-- A worker records the error and postpones this call, so that the other calls of its claim run first.
CREATE OR REPLACE FUNCTION sched.note_hook_error(
    in_pool int4, in_name text, in_job_id int8, in_task_index int8, in_attempt int4, in_error text)
RETURNS void LANGUAGE plpgsql AS $$
BEGIN
    UPDATE sched.hook_call x SET error = left(in_error, 1000), due_at = now() + make_interval(secs => least(2 + x.tries, 60))
    WHERE x.pool = in_pool AND x.name = in_name AND x.job_id = in_job_id AND x.task_index = in_task_index
        AND x.attempt = in_attempt;
END
$$;
