-- The inputs and outputs of atomic tasks. stale.sql compares them with the present.
--
-- The worker records them inside the attempt's branch, so they commit with the merge. An input has
-- the fingerprint of the attempt's end, so the task's own writes do not make it stale. Paths are
-- resolved with the caller's rights. The procedures with in_proof need an administrator's.

-- Stores the writes to users' tables. Returns the fingerprints with a digest that the job's first task
-- has stored, because tasks often share inputs.
CREATE OR REPLACE FUNCTION sched.store_outputs(
    in_pool int4, in_proof uuid, in_job_id int8, in_task_index int8, in_attempt int4)
RETURNS text[] LANGUAGE plpgsql AS $$
DECLARE
    at_time timestamptz := clock_timestamp();
BEGIN
    PERFORM sched.authorize(in_pool, in_proof, in_job_id);
    PERFORM sched.require(current_setting('dbos.branch') <> '', 'outputs are recorded in a branch');
    INSERT INTO sched.written (pool, job_id, table_oid, name, user_name, task_index, attempt, part, written_at,
                               writes, has_deleted, lowest_key, highest_key)
    SELECT in_pool, in_job_id, w.table_oid::int8, w.table_name, '', in_task_index, in_attempt, w.part, at_time,
           w.writes, w.has_deleted, w.lowest_key, w.highest_key
    FROM dbos_branch_writes(current_setting('dbos.branch')) w ON CONFLICT DO NOTHING;
    RETURN ARRAY(
        SELECT i.fingerprint FROM sched.input i
        WHERE i.pool = in_pool AND i.job_id = in_job_id AND i.kind = 'file' AND strpos(i.fingerprint, ':') > 0
          AND i.task_index = (SELECT x.task_index FROM sched.input x
                              WHERE x.pool = in_pool AND x.job_id = in_job_id ORDER BY x.task_index LIMIT 1));
EXCEPTION WHEN feature_not_supported THEN
    RETURN NULL;  -- During an upgrade, branches may write sched.written a moment after it exists.
END
$$;

-- in_folders is a list of [user, path, entries].
CREATE OR REPLACE FUNCTION sched.store_file_outputs(
    in_pool int4, in_proof uuid, in_job_id int8, in_task_index int8, in_attempt int4, in_part int4, in_folders jsonb)
RETURNS void LANGUAGE plpgsql AS $$
BEGIN
    PERFORM sched.authorize(in_pool, in_proof, in_job_id);
    PERFORM sched.require(current_setting('dbos.branch') <> '', 'outputs are recorded in a branch');
    INSERT INTO sched.written (pool, job_id, table_oid, name, user_name, task_index, attempt, part, written_at, entries)
    SELECT in_pool, in_job_id, 0, e ->> 1, e ->> 0, in_task_index, in_attempt, in_part, clock_timestamp(), e -> 2
    FROM jsonb_array_elements(in_folders) e ON CONFLICT DO NOTHING;
EXCEPTION WHEN feature_not_supported THEN
    NULL;  -- As in sched.store_outputs.
END
$$;

-- The last arguments of sched.store_file_outputs. Each row has 2000 entries that the branch has changed.
CREATE OR REPLACE FUNCTION sched.file_outputs() RETURNS TABLE (part int4, folders jsonb) LANGUAGE plpgsql STABLE AS $$
BEGIN
    RETURN QUERY
        WITH changed AS (
            SELECT k ->> 'user_name' AS owner, k ->> 'parent' AS folder, k ->> 'name' AS entry,
                   sched.entry_fingerprint((o ->> 'kind')::int4, (o ->> 'file_id')::int8,
                                           (o ->> 'version')::int8, (o ->> 'size')::int8) AS old,
                   sched.entry_fingerprint((n ->> 'kind')::int4, (n ->> 'file_id')::int8,
                                           (n ->> 'version')::int8, (n ->> 'size')::int8) AS new
            FROM (SELECT x.old_row AS o, x.new_row AS n, coalesce(x.old_row, x.new_row) AS k
                  FROM dbos_branch.rows_of(current_setting('dbos.branch'), 'public.directory') x) d
        ), counted AS (
            SELECT c.*, (row_number() OVER () / 2000)::int4 AS batch FROM changed c
            WHERE c.old IS DISTINCT FROM c.new AND starts_with(c.folder, '/')
              AND NOT sched.is_bytecode(c.folder || '/' || c.entry)
        )
        SELECT f.batch, jsonb_agg(f.output) FROM (
            SELECT c.batch,
                   jsonb_build_array(c.owner, c.folder, jsonb_object_agg(c.entry, jsonb_build_array(c.old, c.new)))
            FROM counted c GROUP BY c.batch, c.owner, c.folder) AS f (batch, output)
        GROUP BY f.batch;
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

-- False if the branch of one of the job's attempts is known to have read nothing, and has written no
-- user's table.
CREATE OR REPLACE FUNCTION sched.has_reads(in_pool int4, in_proof uuid, in_job_id int8, in_branch text)
RETURNS bool LANGUAGE plpgsql AS $$
BEGIN
    PERFORM sched.authorize(in_pool, in_proof, in_job_id);
    PERFORM sched.require(starts_with(in_branch, concat('job-', in_pool, '-', in_job_id, '-')),
                          'the branch belongs to another job');
    RETURN EXISTS (SELECT 1 FROM dbos_branch_reads(in_branch))
        OR EXISTS (SELECT 1 FROM dbos_branch_writes(in_branch));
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
--
-- The fingerprint of a file that was read ends with a colon and a digest. in_known has such fingerprints.
-- The task computes others for its smallest files, up to 256 MiB, where a file counts as at least 64 KiB.
CREATE OR REPLACE FUNCTION sched.file_inputs(
    in_pool int4, in_job_id int8, in_mount jsonb, in_homes int8[], in_inodes int8[], in_entries jsonb,
    in_known text[])
RETURNS jsonb LANGUAGE plpgsql AS $$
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
                        WHEN bool_or(u.how = 'list') THEN 'directory' ELSE 'file' END AS kind,
                   bool_or(u.how IN ('read', 'blocks')) AS is_read
            FROM used u LEFT JOIN changed c ON c.owner = u.owner AND c.path = u.path
            WHERE starts_with(u.path, '/') AND NOT sched.is_bytecode(u.path) GROUP BY u.owner, u.path
            HAVING bool_and(c.path IS NULL OR c.old_inode IS NOT NULL AND u.how <> 'lookup')
        ), present AS (
            SELECT i.owner, i.path, i.kind, i.is_read, d.home, d.kind AS layout, d.file_id, d.size, d.block_size,
                   CASE i.path WHEN '/' THEN 'directory'
                       ELSE sched.entry_fingerprint(d.kind, d.file_id, d.version, d.size) END AS fingerprint
            FROM input i LEFT JOIN public.fs_user u ON u.user_name = i.owner
            LEFT JOIN public.directory d
                ON d.home = u.home AND d.user_name = i.owner AND d.parent = i.folder AND d.name = i.entry
        ), weighed AS (
            SELECT n.*, k.known, k.known IS NULL AND n.is_read AND n.layout <> 0 AND n.block_size >= 4096 AS lacks_digest
            FROM present n
            LEFT JOIN (SELECT split_part(f, ':', 1) AS entry, min(f) AS known FROM unnest(in_known) f GROUP BY 1) k
                ON k.entry = n.fingerprint
        ), summed AS (
            SELECT w.*, sum(CASE WHEN w.lacks_digest THEN greatest(w.size, 65536) END)
                            OVER (ORDER BY w.size ROWS UNBOUNDED PRECEDING) AS bytes
            FROM weighed w
        )
        SELECT jsonb_agg(jsonb_build_array(s.kind, s.path, s.owner, CASE
            WHEN s.kind <> 'file' AND s.fingerprint = 'directory'
                THEN coalesce(CASE s.kind WHEN 'listing' THEN l.contents ELSE l.names END, '0')
            WHEN s.lacks_digest AND s.bytes <= 268435456 THEN s.fingerprint || ':'
                || sched.content_digest(s.home, s.layout, s.file_id, s.size, s.block_size)
            ELSE coalesce(s.known, s.fingerprint) END) ORDER BY s.owner, s.path)
        FROM summed s LEFT JOIN sched.listings(in_pool, in_job_id,
            (SELECT array_agg(i.owner ORDER BY i.owner, i.path) FROM input i WHERE i.kind <> 'file'),
            (SELECT array_agg(i.path ORDER BY i.owner, i.path) FROM input i WHERE i.kind <> 'file')) l
            ON l.owner = s.owner AND l.path = s.path);
END
$$;

-- in_mount is what the attempt's mount has printed: its user, and how each path was used. It is NULL
-- if the mount had no request.
CREATE OR REPLACE FUNCTION sched.record_inputs(
    in_pool int4, in_job_id int8, in_task_index int8, in_attempt int4, in_mount jsonb)
RETURNS void LANGUAGE plpgsql AS $$
DECLARE
    homes     int8[];
    inodes    int8[];
    entries   jsonb;
    has_files bool;
    known     text[];
    inputs    jsonb;
    output    record;
BEGIN
    PERFORM dbos_skip_reads();
    SELECT array_agg(x.home) FILTER (WHERE x.inode IS NOT NULL), array_agg(x.inode) FILTER (WHERE x.inode IS NOT NULL),
           jsonb_agg(x.entry) FILTER (WHERE x.entry IS NOT NULL)
    INTO homes, inodes, entries
    FROM sched.store_table_inputs(in_pool, sched.proof(in_pool), in_job_id, in_task_index, in_attempt) x;
    has_files := in_mount -> 'paths' <> '{}' OR inodes IS NOT NULL OR entries IS NOT NULL;
    known := sched.store_outputs(in_pool, sched.proof(in_pool), in_job_id, in_task_index, in_attempt);
    IF has_files THEN
        FOR output IN SELECT * FROM sched.file_outputs() LOOP
            PERFORM sched.store_file_outputs(in_pool, sched.proof(in_pool), in_job_id, in_task_index, in_attempt,
                                             output.part, output.folders);
        END LOOP;
    END IF;
    IF in_mount -> 'paths' = 'null' THEN
        inputs := '[["unknown", "the task has used too many paths"]]';
    ELSIF has_files THEN
        inputs := sched.file_inputs(in_pool, in_job_id, in_mount, homes, inodes, entries, known);
    END IF;
    IF inputs IS NOT NULL THEN
        PERFORM sched.store_file_inputs(in_pool, sched.proof(in_pool), in_job_id, in_task_index,
                                        in_attempt, inputs);
    END IF;
END
$$;
