-- The fingerprints of files and directories, which tell whether an atomic task's input has changed.
-- Paths are resolved with the caller's rights. The procedures with in_proof need an administrator's.

CREATE OR REPLACE FUNCTION sched.entry_fingerprint(in_kind int4, in_inode int8, in_version int8, in_size int8)
RETURNS text LANGUAGE sql IMMUTABLE AS $$
    SELECT CASE WHEN in_kind = 0 THEN 'directory' ELSE in_inode::text || ' ' || in_version::text || ' ' || in_size::text END
$$;

-- Python's bytecode is neither an input nor an output. Its source is.
CREATE OR REPLACE FUNCTION sched.is_bytecode(in_path text) RETURNS bool LANGUAGE sql IMMUTABLE AS $$
    SELECT strpos('/' || in_path || '/', '/__pycache__/') > 0
$$;

-- A hash of a file's bytes. Equal bytes may differ in it if their holes or the sizes of their blocks do.
CREATE OR REPLACE FUNCTION sched.content_digest(
    in_home int8, in_kind int4, in_inode int8, in_size int8, in_block_size int4)
RETURNS text LANGUAGE plpgsql STABLE AS $$
DECLARE
    last   int8 := (in_size - 1) / in_block_size;
    batch  int8 := greatest(4194304 / in_block_size, 1);
    first  int8 := 0;
    digest bytea := int8send(in_size) || int4send(in_block_size);
BEGIN
    WHILE first <= last LOOP
        IF in_kind = 1 THEN
            SELECT sha256(digest || coalesce(string_agg(int8send(b.block_no) || sha256(b.data), '' ORDER BY b.block_no), ''))
            INTO digest FROM public.localized_file b
            WHERE b.home = in_home AND b.file_id = in_inode AND b.block_no BETWEEN first AND first + batch - 1;
        ELSE
            SELECT sha256(digest || coalesce(string_agg(int8send(b.block_no) || sha256(b.data), '' ORDER BY b.block_no), ''))
            INTO digest FROM generate_series(first, least(first + batch - 1, last)) n JOIN public.parallel_file b
                ON b.block_key = public.dbfs_block_key(in_inode, n) AND b.file_id = in_inode AND b.block_no = n;
        END IF;
        first := first + batch;
    END LOOP;
    RETURN encode(digest, 'base64');
END
$$;

-- The entries of these directories that the job and its followers have written. first is an entry's
-- fingerprint before their first write, and last that after their last one, which last_job_id has made.
-- replaced has the fingerprint before each of their writes, with '' for a missing entry. It leaves out the
-- writes before the last change by a user or by another job.
CREATE OR REPLACE FUNCTION sched.written_entries(in_pool int4, in_proof uuid, in_job_id int8, in_folders text[])
RETURNS TABLE (owner text, folder text, entry text, first text, last text, last_job_id int8, replaced text[])
LANGUAGE plpgsql AS $$
DECLARE
    jobs int8[];
BEGIN
    PERFORM sched.authorize(in_pool, in_proof, in_job_id);
    jobs := sched.relatives(in_pool, ARRAY[in_job_id], true);
    RETURN QUERY
    WITH step AS (
        SELECT w.user_name, w.name, e.key, w.job_id, w.written_at, e.value ->> 0 AS old, e.value ->> 1 AS new,
               lag(e.value ->> 1) OVER (PARTITION BY w.user_name, w.name, e.key ORDER BY w.written_at) AS expected
        FROM (SELECT DISTINCT j, f FROM unnest(jobs) j, unnest(in_folders) f) x
        JOIN sched.written w ON w.pool = in_pool AND w.job_id = x.j AND w.table_oid = 0 AND w.name = x.f
        CROSS JOIN LATERAL jsonb_each(w.entries) e
    ), marked AS (
        SELECT s.*, max(CASE WHEN s.old IS DISTINCT FROM s.expected THEN s.written_at END)
                        OVER (PARTITION BY s.user_name, s.name, s.key) AS unbroken_since
        FROM step s
    )
    SELECT m.user_name, m.name, m.key, (array_agg(m.old ORDER BY m.written_at))[1],
           (array_agg(m.new ORDER BY m.written_at DESC))[1], (array_agg(m.job_id ORDER BY m.written_at DESC))[1],
           array_agg(coalesce(m.old, '')) FILTER (WHERE (m.written_at < m.unbroken_since) IS NOT TRUE)
    FROM marked m GROUP BY m.user_name, m.name, m.key;
END
$$;

-- The fingerprints of listings: names is that of the entries' names, and contents also covers what they
-- stand for. Both show a directory as if the job and its followers had written nothing to it, so they stay
-- the same while those run. An empty directory has no row.
CREATE OR REPLACE FUNCTION sched.listings(in_pool int4, in_job_id int8, in_owners text[], in_paths text[])
RETURNS TABLE (owner text, path text, names text, contents text) LANGUAGE plpgsql AS $$
DECLARE
    proof uuid;
BEGIN
    IF in_paths IS NULL THEN
        RETURN;
    END IF;
    proof := sched.proof(in_pool);
    RETURN QUERY
    WITH written AS (
        SELECT * FROM sched.written_entries(in_pool, proof, in_job_id, in_paths)
    ), present AS (
        SELECT x.o, x.p, d.name, sched.entry_fingerprint(d.kind, d.file_id, d.version, d.size) AS fingerprint
        FROM (SELECT DISTINCT o, p FROM unnest(in_owners, in_paths) AS a (o, p)) x
        JOIN public.fs_user u ON u.user_name = x.o
        JOIN public.directory d ON d.home = u.home AND d.user_name = x.o AND d.parent = x.p
        WHERE NOT sched.is_bytecode(d.name)
    ), counted AS (
        SELECT n.o, n.p, n.name, n.fingerprint, w.last IS NULL AS has_other_name FROM present n
        LEFT JOIN written w ON w.owner = n.o AND w.folder = n.p AND w.entry = n.name
        WHERE w.last IS DISTINCT FROM n.fingerprint
        UNION ALL
        SELECT w.owner, w.folder, w.entry, w.first, true FROM written w WHERE w.first IS NOT NULL
    )
    SELECT c.o, c.p, coalesce(sum(hashtextextended(c.name, 0)) FILTER (WHERE c.has_other_name), 0)::text,
           sum(hashtextextended(c.name || '/' || c.fingerprint, 0))::text
    FROM counted c GROUP BY c.o, c.p;
END
$$;
