-- What a branch has changed, as users think of it. These functions run with the caller's rights.

-- The changed rows of a service's table, if the caller may read it.
CREATE OR REPLACE FUNCTION dbos_branch.rows_of(in_branch text, in_table text)
RETURNS TABLE (old_row jsonb, new_row jsonb) LANGUAGE sql STABLE AS $$
    SELECT d.old_row, d.new_row
    FROM (SELECT t.table_oid FROM dbos_branch_tables(in_branch) t
          WHERE t.database_name = current_database() AND t.table_name = in_table
            AND t.is_service AND t.is_readable) t
    CROSS JOIN LATERAL dbos_branch_diff(in_branch, t.table_oid) d
$$;

-- The users' tables, and those of services that neither files nor effects stand for. The counts
-- are NULL if the caller may not read the table.
CREATE OR REPLACE FUNCTION dbos_branch.tables(in_branch text)
RETURNS TABLE (database_name text, table_name text, table_oid oid, inserted int8, updated int8,
               deleted int8) LANGUAGE plpgsql STABLE AS $$
DECLARE
    may_read bool;
BEGIN
    FOR database_name, table_name, table_oid, may_read IN
        SELECT t.database_name, t.table_name, t.table_oid, t.is_readable
        FROM dbos_branch_tables(in_branch) t
        WHERE NOT t.is_service OR t.database_name <> current_database()
           OR t.table_name IN ('public.fs_user', 'fs.access', 'fs.xattr') ORDER BY 1, 2
    LOOP
        SELECT NULL::int8, NULL::int8, NULL::int8 INTO inserted, updated, deleted;
        IF may_read THEN
            SELECT count(*) FILTER (WHERE d.action = 'insert'), count(*) FILTER (WHERE d.action = 'update'),
                   count(*) FILTER (WHERE d.action = 'delete')
            INTO inserted, updated, deleted FROM dbos_branch_diff(in_branch, table_oid) d;
            CONTINUE WHEN inserted + updated + deleted = 0;
        END IF;
        RETURN NEXT;
    END LOOP;
END
$$;

-- The action is created, deleted, modified, renamed (from old_path) or attributes.
CREATE OR REPLACE FUNCTION dbos_branch.files(in_branch text)
RETURNS TABLE (user_name text, path text, action text, type text, old_path text, old_size int8,
               new_size int8) LANGUAGE sql STABLE AS $$
    WITH entry AS (
        SELECT r ->> 'user_name' AS owner, rtrim(r ->> 'parent', '/') || '/' || (r ->> 'name') AS place,
               r ->> 'file_id' AS inode, r ->> 'kind' = '0' AS is_directory,
               (r ->> 'mode')::int4 >> 12 = 10 AS is_symlink,
               (o ->> 'size')::int8 AS size_before, (n ->> 'size')::int8 AS size_after,
               CASE WHEN o IS NULL THEN 'created' WHEN n IS NULL THEN 'deleted'
                    WHEN o -> 'file_id' <> n -> 'file_id' OR o -> 'version' <> n -> 'version' THEN 'modified'
                    WHEN dbos_branch.attributes(o) <> dbos_branch.attributes(n)
                         OR r ->> 'kind' <> '0' AND o -> 'modified_at' <> n -> 'modified_at'
                    THEN 'attributes' END AS change
        FROM (SELECT d.old_row AS o, d.new_row AS n, coalesce(d.new_row, d.old_row) AS r
              FROM dbos_branch.rows_of(in_branch, 'public.directory') d) d
        WHERE starts_with(r ->> 'parent', '/')
    ), moved AS (
        SELECT e.owner, min(e.place) FILTER (WHERE e.change = 'deleted') AS source, e.inode,
               min(e.place) FILTER (WHERE e.change = 'created') AS target, min(e.size_before) AS size_before
        FROM entry e WHERE e.change IN ('created', 'deleted')
        GROUP BY e.owner, e.inode HAVING count(DISTINCT e.change) = 2
    )
    SELECT e.owner, e.place, CASE WHEN m.target = e.place THEN 'renamed' ELSE e.change END,
           CASE WHEN e.is_directory THEN 'directory' WHEN e.is_symlink THEN 'symlink' ELSE 'file' END,
           CASE WHEN m.target = e.place THEN m.source END,
           CASE WHEN m.target = e.place THEN m.size_before ELSE e.size_before END, e.size_after
    FROM entry e LEFT JOIN moved m ON m.owner = e.owner AND m.inode = e.inode
    WHERE e.change IS NOT NULL AND m.source IS DISTINCT FROM e.place
    ORDER BY 1, 2
$$;

-- What waits for the merge: a row for each message and each request about a job.
CREATE OR REPLACE FUNCTION dbos_branch.effects(in_branch text)
RETURNS TABLE (action text, target text, payload bytea, command jsonb) LANGUAGE sql STABLE AS $$
    SELECT e.action, CASE e.action WHEN 'send' THEN 'queue ' WHEN 'publish' THEN 'topic '
               WHEN 'mail' THEN 'mailbox ' WHEN 'reply' THEN 'request '
               ELSE 'message ' || split_part(split_part(e.id, '@', 2), '.', 1) || ' of ' END || e.target,
           p, NULL::jsonb
    FROM dbos_branch.rows_of(in_branch, 'dbos_branch.effect') d
    CROSS JOIN LATERAL jsonb_to_record(d.new_row) AS e (id text, action text, target text, payloads bytea[])
    CROSS JOIN LATERAL unnest(coalesce(e.payloads, '{NULL}')) p
    UNION ALL
    SELECT replace(r.new_row ->> 'action', 'admit', 'submit'),
           concat('job ', nullif(r.new_row ->> 'pool', '0') || '/', r.new_row ->> 'job_id'), NULL, s.commands
    FROM dbos_branch.rows_of(in_branch, 'sched.request') r
    LEFT JOIN (SELECT x.new_row ->> 'pool' AS pool, x.new_row ->> 'job_id' AS job_id,
                      x.new_row -> 'command' AS commands
               FROM dbos_branch.rows_of(in_branch, 'sched.step') x) s
        ON s.pool = r.new_row ->> 'pool' AND s.job_id = r.new_row ->> 'job_id'
    WHERE r.new_row IS NOT NULL
$$;
