-- Which atomic tasks are stale: an input has changed, or an output is gone.
--
-- The writes of a job's own tasks and of its followers (pipelines.sql) make nothing stale. Each attempt
-- records them in sched.written. A change counts only if those records do not account for it.

-- The tasks that have read rows which others have changed since.
CREATE OR REPLACE FUNCTION sched.changed_rows(in_pool int4, in_job_id int8)
RETURNS TABLE (task_index int8, name text) LANGUAGE plpgsql AS $$
DECLARE
    jobs int8[] := sched.relatives(in_pool, ARRAY[in_job_id], true);
BEGIN
    RETURN QUERY
    WITH input AS (
        SELECT i.task_index, i.attempt, i.name, i.table_oid, i.spans, i.fingerprint::int8 AS digest
        FROM sched.input i
        JOIN sched.task t ON t.pool = in_pool AND t.job_id = in_job_id AND t.task_index = i.task_index
            AND t.attempts = i.attempt AND t.state = 'succeeded'
        WHERE i.pool = in_pool AND i.job_id = in_job_id AND i.kind = 'table'
    ), present AS (
        SELECT x.table_oid, x.spans, dbos_read_digest(x.table_oid::oid, x.spans) AS digest
        FROM (SELECT DISTINCT i.table_oid, i.spans FROM input i) x
    ), differing AS (
        SELECT i.*, p.digest::numeric - i.digest AS difference, a.started_at FROM input i
        JOIN present p ON p.table_oid = i.table_oid AND p.spans = i.spans
        LEFT JOIN sched.attempt a ON a.pool = in_pool AND a.job_id = in_job_id
            AND a.task_index = i.task_index AND a.attempt = i.attempt
        WHERE (p.digest = i.digest) IS NOT TRUE
    ), writer AS (
        SELECT w.* FROM (SELECT DISTINCT j, d.table_oid FROM unnest(jobs) j, differing d) x
        JOIN sched.written w ON w.pool = in_pool AND w.job_id = x.j AND w.table_oid = x.table_oid
    ), explained AS (
        -- Beyond this size, a task whose rows differ is stale, also if its siblings have written them.
        SELECT d.task_index, d.table_oid, sum(c.change) AS difference FROM differing d
        JOIN writer w ON w.table_oid = d.table_oid AND w.written_at > d.started_at
            AND (w.job_id, w.task_index, w.attempt) <> (in_job_id, d.task_index, d.attempt)
        CROSS JOIN LATERAL dbos_digest_change(d.spans, w.writes) AS c (change)
        WHERE (SELECT count(*) FROM differing) * (SELECT count(*) + coalesce(sum(length(x.writes)), 0) / 1024
                                                  FROM writer x) <= 1000000
        GROUP BY d.task_index, d.table_oid
    )
    SELECT d.task_index, d.name FROM differing d
    LEFT JOIN explained e ON e.task_index = d.task_index AND e.table_oid = d.table_oid
    WHERE ((d.difference - e.difference) % 18446744073709551616 = 0) IS NOT TRUE;
END
$$;

-- The tasks that have written rows which are gone. consumer is a job of the pipeline that may have deleted
-- them, or NULL if that does not account for all.
CREATE OR REPLACE FUNCTION sched.lost_rows(in_pool int4, in_job_id int8)
RETURNS TABLE (task_index int8, name text, consumer int8) LANGUAGE plpgsql AS $$
DECLARE
    jobs int8[] := sched.relatives(in_pool, ARRAY[in_job_id], true);
BEGIN
    RETURN QUERY
    WITH lacking AS MATERIALIZED (
        SELECT w.task_index, w.name, w.table_oid, w.part, w.writes, w.written_at, w.lowest_key, w.highest_key
        FROM sched.written w
        JOIN sched.task t ON t.pool = in_pool AND t.job_id = in_job_id AND t.task_index = w.task_index
            AND t.attempts = w.attempt AND t.state = 'succeeded'
        CROSS JOIN LATERAL dbos_lacks_rows(w.table_oid::oid, w.writes, '{}'::bytea[]) AS l (lacks)
        WHERE w.pool = in_pool AND w.job_id = in_job_id AND w.table_oid > 0 AND l.lacks
    ), deleting AS MATERIALIZED (
        SELECT w.job_id, w.table_oid, w.writes, w.written_at, w.lowest_key, w.highest_key
        FROM (SELECT DISTINCT j, o.table_oid FROM unnest(jobs) j, lacking o) x
        JOIN sched.written w ON w.pool = in_pool AND w.job_id = x.j AND w.table_oid = x.table_oid
        WHERE w.has_deleted
    )
    SELECT DISTINCT o.task_index, o.name, c FROM lacking o
    CROSS JOIN LATERAL (
        SELECT coalesce(array_agg(d.writes), '{}') AS writes, array_agg(DISTINCT d.job_id) AS jobs FROM deleting d
        WHERE d.table_oid = o.table_oid AND d.written_at > o.written_at
          AND d.lowest_key <= o.highest_key AND d.highest_key >= o.lowest_key) later
    CROSS JOIN LATERAL dbos_lacks_rows(o.table_oid::oid, o.writes, later.writes) AS l (lacks)
    CROSS JOIN LATERAL unnest(CASE WHEN l.lacks THEN ARRAY[NULL::int8] ELSE later.jobs END) c;
END
$$;

-- Of the tasks that have succeeded: the files and directories that they have read or left, and the tables
-- of sched.changed_rows and sched.lost_rows, with the consumer in place of a fingerprint.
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
    WITH task AS (
        SELECT t.task_index, t.attempts, s.name, s.review FROM sched.task t
        JOIN sched.step s ON s.pool = in_pool AND s.job_id = in_job_id AND s.step = t.step
        WHERE t.pool = in_pool AND t.job_id = in_job_id AND t.state = 'succeeded'
    )
    SELECT t.task_index, t.name, i.kind, i.name, i.user_name, i.fingerprint FROM sched.input i
    JOIN task t ON t.task_index = i.task_index AND t.attempts = i.attempt
    WHERE i.pool = in_pool AND i.job_id = in_job_id AND i.kind NOT IN ('merged', 'table')
    UNION ALL
    SELECT t.task_index, t.name, 'output', fs.child_path(w.name, e.key), w.user_name, e.value ->> 1
    FROM sched.written w JOIN task t ON t.task_index = w.task_index AND t.attempts = w.attempt
    CROSS JOIN LATERAL jsonb_each(w.entries) e
    WHERE w.pool = in_pool AND w.job_id = in_job_id AND w.table_oid = 0 AND e.value ->> 1 IS NOT NULL
    UNION ALL
    SELECT t.task_index, t.name, 'table', c.name, NULL, NULL
    FROM sched.changed_rows(in_pool, in_job_id) c JOIN task t ON t.task_index = c.task_index
    UNION ALL
    SELECT t.task_index, t.name, 'output', l.name, NULL, l.consumer::text
    FROM sched.lost_rows(in_pool, in_job_id) l JOIN task t ON t.task_index = l.task_index
    UNION ALL
    SELECT t.task_index, t.name, 'unknown', 'its branch is not merged', NULL, NULL FROM task t
    WHERE t.review AND NOT EXISTS (
        SELECT 1 FROM sched.input i WHERE i.pool = in_pool AND i.job_id = in_job_id
            AND i.task_index = t.task_index AND i.attempt = t.attempts);
END
$$;

-- What makes the job's tasks stale, and their outputs that the job consumer has deleted. Such a task is not
-- stale, but must run again before that job does. The check hashes up to 2 GiB of files.
CREATE OR REPLACE FUNCTION sched.differences(in_pool int4, in_job_id int8)
RETURNS TABLE (task_index int8, task_name text, kind text, name text, user_name text, change text, consumer int8)
LANGUAGE plpgsql AS $$
DECLARE
    for_inputs  uuid := sched.proof(in_pool);
    for_entries uuid := sched.proof(in_pool);
BEGIN
    RETURN QUERY
    WITH stored AS (
        SELECT s.*, nullif(split_part(s.fingerprint, ':', 2), '') AS digest,
               CASE WHEN s.fingerprint ~ '^-?[0-9]+$' THEN 'directory'
                    ELSE split_part(s.fingerprint, ':', 1) END AS earlier
        FROM sched.stored_inputs(in_pool, for_inputs, in_job_id) s
    ), path AS (
        SELECT s.user_name AS owner, s.name AS path, fs.parent_path(s.name) AS folder,
               split_part(s.name, '/', -1) AS entry, bool_or(s.kind IN ('directory', 'listing')) AS is_listed
        FROM stored s WHERE s.user_name IS NOT NULL GROUP BY s.user_name, s.name
    ), present AS (
        SELECT p.owner, p.path, d.home, d.kind, d.file_id, d.size, d.block_size, w.last, w.last_job_id, w.replaced,
               CASE p.path WHEN '/' THEN 'directory'
                   ELSE sched.entry_fingerprint(d.kind, d.file_id, d.version, d.size) END AS fingerprint
        FROM path p LEFT JOIN public.fs_user u ON u.user_name = p.owner
        LEFT JOIN public.directory d
            ON d.home = u.home AND d.user_name = p.owner AND d.parent = p.folder AND d.name = p.entry
        LEFT JOIN sched.written_entries(in_pool, for_entries, in_job_id, ARRAY(SELECT DISTINCT x.folder FROM path x)) w
            ON w.owner = p.owner AND w.folder = p.folder AND w.entry = p.entry
    ), rewritten AS (
        SELECT x.*, sum(greatest(x.size, 65536)) OVER (ORDER BY x.size ROWS UNBOUNDED PRECEDING) AS bytes
        FROM (SELECT DISTINCT n.owner, n.path, n.home, n.kind, n.file_id, n.size, n.block_size FROM present n
              JOIN stored s ON s.user_name = n.owner AND s.name = n.path
              WHERE s.digest IS NOT NULL AND s.earlier <> n.fingerprint AND n.kind <> 0
                AND n.block_size >= 4096 AND split_part(s.earlier, ' ', 3) = n.size::text) x
    ), content AS (
        SELECT x.owner, x.path, sched.content_digest(x.home, x.kind, x.file_id, x.size, x.block_size) AS digest
        FROM rewritten x WHERE x.bytes <= 2147483648
    )
    SELECT s.task_index, s.task_name, replace(s.kind, 'listing', 'directory'), s.name, s.user_name,
           CASE WHEN s.kind = 'unknown' THEN s.kind WHEN s.kind = 'table' THEN 'changed'
                WHEN n.fingerprint IS NULL THEN 'deleted' WHEN s.earlier IS NULL THEN 'created' ELSE 'changed' END,
           CASE WHEN s.kind <> 'output' THEN NULL WHEN s.user_name IS NULL THEN s.fingerprint::int8
                WHEN n.last IS NULL THEN n.last_job_id END
    FROM stored s LEFT JOIN present n ON n.owner = s.user_name AND n.path = s.name
    LEFT JOIN content c ON c.owner = s.user_name AND c.path = s.name
    LEFT JOIN sched.listings(in_pool, in_job_id,
        (SELECT array_agg(p.owner ORDER BY p.owner, p.path) FROM path p WHERE p.is_listed),
        (SELECT array_agg(p.path ORDER BY p.owner, p.path) FROM path p WHERE p.is_listed)) l
        ON l.owner = s.user_name AND l.path = s.name
    WHERE CASE
        WHEN s.user_name IS NULL THEN true
        WHEN s.kind = 'output' THEN n.fingerprint IS NULL
        WHEN s.kind <> 'file' AND s.earlier = 'directory' AND n.fingerprint = 'directory'
            THEN s.fingerprint <> coalesce(CASE s.kind WHEN 'listing' THEN l.contents ELSE l.names END, '0')
        WHEN s.earlier IS NOT DISTINCT FROM n.fingerprint OR s.digest = c.digest THEN false
        ELSE (coalesce(s.earlier, '') = ANY (n.replaced) AND n.last IS NOT DISTINCT FROM n.fingerprint) IS NOT TRUE
    END ORDER BY 1, 3, 4;
END
$$;

-- What makes the job's tasks stale. change is changed, created, deleted or unknown.
CREATE OR REPLACE FUNCTION sched.stale(in_pool int4, in_job_id int8)
RETURNS TABLE (task_index int8, task_name text, kind text, name text, user_name text, change text)
LANGUAGE plpgsql AS $$
BEGIN
    RETURN QUERY SELECT d.task_index, d.task_name, d.kind, d.name, d.user_name, d.change
    FROM sched.differences(in_pool, in_job_id) d WHERE d.consumer IS NULL;
END
$$;
