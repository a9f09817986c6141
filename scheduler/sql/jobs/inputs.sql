-- The inputs of atomic tasks, and which of them have changed.
--
-- The worker records them inside the attempt's branch, so they commit with the merge. An input has
-- the fingerprint of the attempt's end, so the task's own writes do not make it stale. Paths are
-- resolved with the caller's rights. The procedures with in_proof need an administrator's.

CREATE OR REPLACE FUNCTION sched.entry_fingerprint(in_kind int4, in_inode int8, in_version int8, in_size int8)
RETURNS text LANGUAGE sql IMMUTABLE AS $$
    SELECT CASE WHEN in_kind = 0 THEN 'directory' ELSE in_inode::text || ' ' || in_version::text || ' ' || in_size::text END
$$;

-- NULL if the path does not exist. Of a 'directory' the names count, and of a 'listing' also what
-- they stand for.
CREATE OR REPLACE FUNCTION sched.fingerprint(in_kind text, in_user text, in_path text)
RETURNS text LANGUAGE plpgsql STABLE AS $$
DECLARE
    tree   int8 := (SELECT u.home FROM public.fs_user u WHERE u.user_name = in_user);
    folder text := fs.parent_path(in_path);
    entry  text := split_part(in_path, '/', -1);
    result text;
BEGIN
    SELECT sched.entry_fingerprint(d.kind, d.file_id, d.version, d.size) INTO result FROM public.directory d
    WHERE d.home = tree AND d.user_name = in_user AND d.parent = folder AND d.name = entry;
    IF in_kind <> 'file' AND (result = 'directory' OR in_path = '/') THEN
        SELECT coalesce(sum(hashtextextended(CASE in_kind WHEN 'directory' THEN d.name
            ELSE d.name || '/' || sched.entry_fingerprint(d.kind, d.file_id, d.version, d.size) END, 0)), 0)
        INTO result FROM public.directory d
        WHERE d.home = tree AND d.user_name = in_user AND d.parent = in_path;
    END IF;
    RETURN result;
END
$$;

-- Stores the reads of users' tables. Returns what the task has read of files without a mount: the
-- inode of a block, with its home if it is localized, or the key of an entry, or of all in a directory.
CREATE OR REPLACE FUNCTION sched.store_table_inputs(
    in_pool int4, in_proof uuid, in_job_id int8, in_task_index int8, in_attempt int4)
RETURNS TABLE (home int8, inode int8, entry text[]) LANGUAGE plpgsql AS $$
DECLARE
    r       record;
    stored  int8 := 0;
    problem text;
BEGIN
    PERFORM sched.authorize(in_pool, in_proof, in_job_id);
    BEGIN
        FOR r IN SELECT * FROM dbos_branch_reads(current_setting('dbos.branch')) LOOP
            IF r.spans IS NOT NULL THEN
                stored := stored + 1;
                INSERT INTO sched.input VALUES (in_pool, in_job_id, in_task_index, in_attempt, -stored,
                    'table', r.table_name, NULL, r.table_oid::int8, r.spans, r.digest::text)
                ON CONFLICT DO NOTHING;
            ELSIF r.table_name = 'public.directory' AND cardinality(r.key_prefix) < 3 THEN
                problem := 'the task has searched the entries of many directories';
            ELSIF r.table_name = 'public.directory' THEN
                RETURN QUERY SELECT NULL::int8, NULL::int8, r.key_prefix;
            ELSIF r.table_name NOT IN ('public.localized_file', 'public.parallel_file') THEN
                CONTINUE;
            ELSIF cardinality(r.key_start) = 2 THEN
                home := CASE r.table_name WHEN 'public.localized_file' THEN r.key_start[1] END;
                inode := r.key_start[2];
                RETURN NEXT;
            ELSE
                problem := 'the task has read too many blocks of files';
            END IF;
        END LOOP;
    EXCEPTION WHEN SQLSTATE '55000' THEN
        problem := 'a node has stopped while the task ran';
    END;
    IF problem IS NOT NULL THEN
        INSERT INTO sched.input (pool, job_id, task_index, attempt, position, kind, name)
        VALUES (in_pool, in_job_id, in_task_index, in_attempt, 0, 'unknown', problem)
        ON CONFLICT DO NOTHING;
    END IF;
    -- Tells a merged review without inputs from one that is not merged.
    INSERT INTO sched.input (pool, job_id, task_index, attempt, position, kind, name)
    SELECT in_pool, in_job_id, in_task_index, in_attempt, 0, 'merged', '' FROM sched.step s
    WHERE s.pool = in_pool AND s.job_id = in_job_id AND s.step = 0 AND s.review ON CONFLICT DO NOTHING;
END
$$;

-- False if the branch of one of the job's attempts is known to have read nothing.
CREATE OR REPLACE FUNCTION sched.has_reads(in_pool int4, in_proof uuid, in_job_id int8, in_branch text)
RETURNS bool LANGUAGE plpgsql AS $$
BEGIN
    PERFORM sched.authorize(in_pool, in_proof, in_job_id);
    PERFORM sched.require(starts_with(in_branch, concat('job-', in_pool, '-', in_job_id, '-')),
                          'the branch belongs to another job');
    RETURN EXISTS (SELECT 1 FROM dbos_branch_reads(in_branch));
EXCEPTION WHEN SQLSTATE '55000' THEN
    RETURN true;
END
$$;

-- in_inputs is a list of [kind, path, user, fingerprint].
CREATE OR REPLACE FUNCTION sched.store_file_inputs(
    in_pool int4, in_proof uuid, in_job_id int8, in_task_index int8, in_attempt int4, in_inputs jsonb)
RETURNS void LANGUAGE plpgsql AS $$
BEGIN
    PERFORM sched.authorize(in_pool, in_proof, in_job_id);
    PERFORM sched.require(current_setting('dbos.branch') <> '', 'inputs are recorded in a branch');
    INSERT INTO sched.input (pool, job_id, task_index, attempt, position, kind, name, user_name, fingerprint)
    SELECT in_pool, in_job_id, in_task_index, in_attempt, n, e ->> 0, e ->> 1, e ->> 2, e ->> 3
    FROM jsonb_array_elements(in_inputs) WITH ORDINALITY AS x (e, n) ON CONFLICT DO NOTHING;
END
$$;

-- The argument of sched.store_file_inputs. A file that the task has created is no input, and one
-- that it has changed is an input only if it has read it.
CREATE OR REPLACE FUNCTION sched.file_inputs(in_mount jsonb, in_homes int8[], in_inodes int8[], in_entries jsonb)
RETURNS jsonb LANGUAGE plpgsql STABLE AS $$
DECLARE
    mount_user text := in_mount ->> 'user';  -- Finding it takes a pass over all paths.
BEGIN
    RETURN (
        WITH changed AS (
            SELECT r ->> 'user_name' AS owner, fs.child_path(r ->> 'parent', r ->> 'name') AS path,
                   (d.old_row ->> 'file_id')::int8 AS old_inode
            FROM (SELECT x.old_row, coalesce(x.old_row, x.new_row) AS r
                  FROM dbos_branch.rows_of(current_setting('dbos.branch'), 'public.directory') x) d
        ), used AS (
            SELECT mount_user AS owner, p.key AS path, p.value AS how
            FROM jsonb_each_text(in_mount -> 'paths') p
            UNION ALL
            SELECT e ->> 1, coalesce(fs.child_path(e ->> 2, e ->> 3), e ->> 2),
                   CASE WHEN e ->> 3 IS NULL THEN 'listing' ELSE 'lookup' END
            FROM jsonb_array_elements(in_entries) e
            UNION ALL
            SELECT f.user_name, fs.child_path(f.parent, f.name), 'blocks'
            FROM (SELECT DISTINCT h, i FROM unnest(in_homes, in_inodes) AS x (h, i)) x
            JOIN public.fs_user u ON u.home = coalesce(x.h, u.home)
            CROSS JOIN LATERAL (SELECT d.user_name, d.parent, d.name FROM public.directory d
                WHERE d.home = u.home AND d.user_name = u.user_name AND d.file_id = x.i LIMIT 1000) f
            UNION ALL
            SELECT c.owner, c.path, 'blocks' FROM changed c WHERE c.old_inode IN (SELECT unnest(in_inodes))
        ), input AS (
            SELECT u.owner, u.path, fs.parent_path(u.path) AS folder, split_part(u.path, '/', -1) AS entry,
                   CASE WHEN bool_or(u.how = 'listing') THEN 'listing'
                        WHEN bool_or(u.how = 'list') THEN 'directory' ELSE 'file' END AS kind
            FROM used u LEFT JOIN changed c ON c.owner = u.owner AND c.path = u.path
            WHERE starts_with(u.path, '/') GROUP BY u.owner, u.path
            HAVING bool_and(c.path IS NULL OR c.old_inode IS NOT NULL AND u.how <> 'lookup')
        )
        SELECT jsonb_agg(jsonb_build_array(i.kind, i.path, i.owner, CASE i.kind
                   WHEN 'file' THEN sched.entry_fingerprint(d.kind, d.file_id, d.version, d.size)
                   ELSE sched.fingerprint(i.kind, i.owner, i.path) END) ORDER BY i.owner, i.path)
        FROM input i LEFT JOIN public.fs_user u ON u.user_name = i.owner
        LEFT JOIN public.directory d
            ON d.home = u.home AND d.user_name = i.owner AND d.parent = i.folder AND d.name = i.entry);
END
$$;

-- in_mount is what the attempt's mount has printed: its user, and how each path was used. It is NULL
-- if the mount had no request.
CREATE OR REPLACE FUNCTION sched.record_inputs(
    in_pool int4, in_job_id int8, in_task_index int8, in_attempt int4, in_mount jsonb)
RETURNS void LANGUAGE plpgsql AS $$
DECLARE
    homes   int8[];
    inodes  int8[];
    entries jsonb;
    inputs  jsonb;
BEGIN
    PERFORM dbos_skip_reads();
    SELECT array_agg(x.home) FILTER (WHERE x.inode IS NOT NULL), array_agg(x.inode) FILTER (WHERE x.inode IS NOT NULL),
           jsonb_agg(x.entry) FILTER (WHERE x.entry IS NOT NULL)
    INTO homes, inodes, entries
    FROM sched.store_table_inputs(in_pool, sched.proof(in_pool), in_job_id, in_task_index, in_attempt) x;
    IF in_mount -> 'paths' = 'null' THEN
        inputs := '[["unknown", "the task has used too many paths"]]';
    ELSIF in_mount -> 'paths' <> '{}' OR inodes IS NOT NULL OR entries IS NOT NULL THEN
        inputs := sched.file_inputs(in_mount, homes, inodes, entries);
    END IF;
    IF inputs IS NOT NULL THEN
        PERFORM sched.store_file_inputs(in_pool, sched.proof(in_pool), in_job_id, in_task_index,
                                        in_attempt, inputs);
    END IF;
END
$$;

-- The inputs of the tasks that have succeeded, without the tables that are unchanged.
CREATE OR REPLACE FUNCTION sched.stored_inputs(in_pool int4, in_proof uuid, in_job_id int8)
RETURNS TABLE (task_index int8, task_name text, kind text, name text, user_name text, fingerprint text)
LANGUAGE plpgsql AS $$
BEGIN
    PERFORM sched.authorize(in_pool, in_proof, in_job_id);
    PERFORM 1 FROM sched.step s WHERE s.pool = in_pool AND s.job_id = in_job_id AND s.atomic LIMIT 1;
    IF NOT FOUND THEN
        RAISE EXCEPTION 'job % is not atomic, so its inputs are not known', in_job_id
            USING ERRCODE = '55000', HINT = 'submit it with --atomic';
    END IF;
    RETURN QUERY
    WITH input AS (
        SELECT i.*, s.name AS step_name FROM sched.input i
        JOIN sched.task t ON t.pool = in_pool AND t.job_id = in_job_id AND t.task_index = i.task_index
            AND t.attempts = i.attempt AND t.state = 'succeeded'
        JOIN sched.step s ON s.pool = in_pool AND s.job_id = in_job_id AND s.step = t.step
        WHERE i.pool = in_pool AND i.job_id = in_job_id AND i.kind <> 'merged'
    ), current AS (
        SELECT x.table_oid, x.spans, dbos_read_digest(x.table_oid::oid, x.spans)::text AS digest
        FROM (SELECT DISTINCT i.table_oid, i.spans FROM input i WHERE i.spans IS NOT NULL) x
    )
    SELECT i.task_index, i.step_name, i.kind, i.name, i.user_name,
           CASE WHEN i.spans IS NULL THEN i.fingerprint END
    FROM input i LEFT JOIN current c ON c.table_oid = i.table_oid AND c.spans = i.spans
    WHERE (c.digest = i.fingerprint) IS NOT TRUE
    UNION ALL
    SELECT t.task_index, s.name, 'unknown', 'its branch is not merged', NULL, NULL FROM sched.step s
    JOIN sched.task t ON t.pool = in_pool AND t.job_id = in_job_id AND t.step = s.step AND t.state = 'succeeded'
    WHERE s.pool = in_pool AND s.job_id = in_job_id AND s.review AND NOT EXISTS (
        SELECT 1 FROM sched.input i WHERE i.pool = in_pool AND i.job_id = in_job_id
            AND i.task_index = t.task_index AND i.attempt = t.attempts);
END
$$;

-- The inputs that have changed since their task ran. change is changed, created, deleted or unknown.
CREATE OR REPLACE FUNCTION sched.stale(in_pool int4, in_job_id int8)
RETURNS TABLE (task_index int8, task_name text, kind text, name text, user_name text, change text)
LANGUAGE plpgsql AS $$
DECLARE
    earlier text;
    present text;
BEGIN
    FOR task_index, task_name, kind, name, user_name, earlier IN
        SELECT * FROM sched.stored_inputs(in_pool, sched.proof(in_pool), in_job_id) ORDER BY 1, 3, 4
    LOOP
        change := CASE kind WHEN 'unknown' THEN kind ELSE 'changed' END;
        IF user_name IS NOT NULL THEN
            present := sched.fingerprint(kind, user_name, name);
            CONTINUE WHEN present IS NOT DISTINCT FROM earlier;
            change := CASE WHEN present IS NULL THEN 'deleted' WHEN earlier IS NULL THEN 'created'
                           ELSE change END;
            kind := replace(kind, 'listing', 'directory');
        END IF;
        RETURN NEXT;
    END LOOP;
END
$$;

-- Queues the tasks in_tasks of an ended job again, and those that did not succeed. The caller holds
-- the pool's lock.
CREATE OR REPLACE FUNCTION sched.requeue_tasks(
    in_pool int4, in_now timestamptz, in_job_id int8, in_tasks int8[])
RETURNS void LANGUAGE plpgsql AS $$
DECLARE
    task   int8;
    undone int8 := 0;
BEGIN
    PERFORM 1 FROM sched.job j WHERE j.pool = in_pool AND j.job_id = in_job_id
        AND j.finished_at IS NOT NULL AND NOT j.expired;
    IF NOT FOUND THEN
        RETURN;  -- The job has been retried or has expired since the request.
    END IF;
    FOREACH task IN ARRAY in_tasks LOOP
        UPDATE sched.task t SET state = 'waiting' WHERE t.pool = in_pool AND t.job_id = in_job_id
            AND t.task_index = task AND t.state = 'succeeded';
        CONTINUE WHEN NOT FOUND;
        undone := undone + 1;
        UPDATE sched.task t SET blockers = t.blockers + 1
        WHERE t.pool = in_pool AND t.job_id = in_job_id AND t.task_index IN (
            SELECT e.next_index FROM sched.edge e
            WHERE e.pool = in_pool AND e.job_id = in_job_id AND e.task_index = task);
    END LOOP;
    UPDATE sched.job j SET succeeded = j.succeeded - undone
    WHERE j.pool = in_pool AND j.job_id = in_job_id;
    PERFORM sched.requeue_job(in_pool, in_now, in_job_id);
END
$$;

-- Runs some tasks of an ended job again, with all that follow them and all that did not succeed.
-- Returns their number.
CREATE OR REPLACE FUNCTION sched.rerun_tasks(in_pool int4, in_proof uuid, in_job_id int8, in_tasks int8[])
RETURNS int8 LANGUAGE plpgsql AS $$
DECLARE
    j       record;
    reached int8[];
    at_time timestamptz;
BEGIN
    PERFORM sched.authorize(in_pool, in_proof, in_job_id);
    PERFORM sched.check_starter(in_pool, in_job_id);
    SELECT * INTO j FROM sched.job x WHERE x.pool = in_pool AND x.job_id = in_job_id;
    IF j.finished_at IS NULL THEN
        RAISE EXCEPTION 'job % is %: only a job that has ended can be retried', in_job_id, j.state
            USING ERRCODE = '55000';
    ELSIF coalesce(cardinality(in_tasks), 0) = 0 THEN
        RETURN 0;
    END IF;
    PERFORM sched.require(j.kind NOT IN ('gang', 'service'), 'a gang or a service runs again only as a whole');
    -- The pool is locked while these rows are rewritten.
    PERFORM sched.require(cardinality(in_tasks) + j.failed <= 5000 AND j.succeeded <= 200000,
        'a job with more than 5000 stale or 200000 finished tasks cannot be retried; submit it again');
    WITH RECURSIVE later (task_index) AS (
        SELECT unnest(in_tasks)
        UNION
        SELECT e.next_index FROM later l JOIN sched.edge e
            ON e.pool = in_pool AND e.job_id = in_job_id AND e.task_index = l.task_index)
    SELECT coalesce(array_agg(t.task_index), '{}') INTO reached FROM later l JOIN sched.task t
        ON t.pool = in_pool AND t.job_id = in_job_id AND t.task_index = l.task_index
    WHERE t.state = 'succeeded';
    IF sched.in_explicit_transaction() THEN
        PERFORM sched.add_request(in_pool, in_job_id, 'rerun', reached);
    ELSE
        at_time := sched.lock_pool(in_pool);
        PERFORM sched.requeue_tasks(in_pool, at_time, in_job_id, reached);
        PERFORM sched.dispatch(in_pool, at_time);
    END IF;
    RETURN cardinality(reached) + j.tasks - j.succeeded;
END
$$;

CREATE OR REPLACE FUNCTION sched.rerun(in_pool int4, in_job_id int8, in_tasks int8[])
RETURNS int8 LANGUAGE plpgsql AS $$
BEGIN
    RETURN sched.rerun_tasks(in_pool, sched.proof(in_pool), in_job_id, in_tasks);
END
$$;
