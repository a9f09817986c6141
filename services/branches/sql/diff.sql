-- What a branch has changed, as users think of it. These functions run with the caller's rights.
--
-- Each row that a merge would write is shown as a file, as an effect, or else as a row of its table.

-- The changed rows of a service's table, if the caller may read it.
CREATE OR REPLACE FUNCTION dbos_branch.rows_of(in_branch text, in_table text)
RETURNS TABLE (old_row jsonb, new_row jsonb) LANGUAGE sql STABLE AS $$
    SELECT d.old_row, d.new_row
    FROM (SELECT t.table_oid FROM dbos_branch_tables(in_branch) t
          WHERE t.database_name = current_database() AND t.table_name = in_table
            AND t.is_service AND t.is_readable) t
    CROSS JOIN LATERAL dbos_branch_diff(in_branch, t.table_oid) d
$$;

CREATE OR REPLACE FUNCTION dbos_branch.is_of_blocks(in_table text) RETURNS bool LANGUAGE sql IMMUTABLE AS $$
    SELECT in_table IN ('public.localized_file', 'public.parallel_file', 'fs.block_claim', 'fs.block_permit')
$$;

-- The inodes whose entries have changed. has_new_content is also true of a new or a deleted one.
CREATE OR REPLACE FUNCTION dbos_branch.inodes(in_branch text)
RETURNS TABLE (inode text, has_new_content bool) LANGUAGE sql STABLE AS $$
    SELECT s.r ->> 'file_id',
           count(DISTINCT s.r ->> 'version') > 1 OR NOT bool_or(s.is_old)
               OR NOT bool_or(NOT s.is_old AND starts_with(s.r ->> 'parent', '/'))
    FROM dbos_branch.rows_of(in_branch, 'public.directory') d
    CROSS JOIN LATERAL (VALUES (d.old_row, true), (d.new_row, false)) AS s (r, is_old)
    WHERE s.r IS NOT NULL GROUP BY 1
$$;

-- The keys of the changed rows of a service's table for which no file and no effect stands.
CREATE OR REPLACE FUNCTION dbos_branch.other_keys(in_branch text, in_name text, in_table oid)
RETURNS TABLE (key jsonb) LANGUAGE plpgsql STABLE AS $$
BEGIN
    IF in_name = 'public.directory' THEN
        -- An entry's counts follow from its content and its names. No path leads to a new detached entry.
        RETURN QUERY
        SELECT d.key FROM dbos_branch_diff(in_branch, in_table) d
        WHERE d.old_row IS NOT NULL AND (starts_with(d.key ->> 'parent', '~')
            OR d.old_row -> 'file_id' = d.new_row -> 'file_id' AND d.old_row -> 'version' = d.new_row -> 'version'
               AND (d.old_row -> 'created_at' <> d.new_row -> 'created_at'
                    OR d.new_row ->> 'kind' <> '0' AND (
                        d.old_row -> 'blocks' <> d.new_row -> 'blocks' AND d.new_row ->> 'size' <> '0'
                        OR d.new_row -> 'cut_size' NOT IN (d.old_row -> 'cut_size', d.new_row -> 'block_size')
                        OR d.old_row -> 'links' <> d.new_row -> 'links' AND d.new_row -> 'file_id' NOT IN (
                            SELECT s.inode FROM dbos_branch.rows_of(in_branch, in_name) e
                            CROSS JOIN LATERAL (VALUES (e.old_row -> 'file_id'), (e.new_row -> 'file_id')) AS s (inode)
                            WHERE s.inode IS NOT NULL
                                AND e.old_row -> 'file_id' IS DISTINCT FROM e.new_row -> 'file_id'))));
    ELSIF in_name = 'fs.block_permit' THEN
        RETURN;  -- Its rows follow from those of fs.block_claim.
    ELSIF dbos_branch.is_of_blocks(in_name) OR in_name IN ('fs.xattr', 'fs.made_private') THEN
        RETURN QUERY
        SELECT d.key FROM dbos_branch_diff(in_branch, in_table, false) d
        LEFT JOIN dbos_branch.inodes(in_branch) i ON i.inode = coalesce(d.key ->> 'file_id', d.key ->> 'inode')
        WHERE CASE WHEN starts_with(in_name, 'public.') THEN i.has_new_content IS NOT TRUE
                   ELSE i.inode IS NULL AND d.key ->> 'inode' <> '-1' END;
    ELSIF starts_with(in_name, 'sched.') THEN
        RETURN QUERY
        SELECT d.key FROM dbos_branch_diff(in_branch, in_table, false) d
        LEFT JOIN (SELECT DISTINCT r.new_row -> 'pool' AS pool, r.new_row -> 'job_id' AS job_id
                   FROM dbos_branch.rows_of(in_branch, 'sched.request') r) r
            ON r.pool = d.key -> 'pool' AND r.job_id = d.key -> 'job_id'
        WHERE d.action <> 'insert' OR r.job_id IS NULL AND in_name NOT IN ('sched.input', 'sched.written');
    ELSIF in_name = 'fs.root' THEN
        RETURN QUERY SELECT d.key FROM dbos_branch_diff(in_branch, in_table, false) d WHERE d.action = 'delete';
    ELSE
        RETURN QUERY SELECT d.key FROM dbos_branch_diff(in_branch, in_table, false) d;
    END IF;
END
$$;

-- The users' tables, and the services' tables with dbos_branch.other_keys, which alone are counted if
-- is_partial. The counts are NULL if the caller may not read the table. dbos_branch.files repeats all
-- rows of a table that is_in_files.
CREATE OR REPLACE FUNCTION dbos_branch.tables(in_branch text)
RETURNS TABLE (database_name text, table_name text, table_oid oid, inserted int8, updated int8,
               deleted int8, is_partial bool, is_in_files bool) LANGUAGE plpgsql STABLE AS $$
DECLARE
    may_read bool;
BEGIN
    FOR database_name, table_name, table_oid, may_read, is_partial IN
        SELECT t.database_name, t.table_name, t.table_oid, t.is_readable,
               t.is_service AND t.database_name = current_database()
                   AND t.table_name NOT IN ('public.fs_user', 'fs.access', 'fs.xattr')
        FROM dbos_branch_tables(in_branch) t
        WHERE NOT t.is_service OR t.table_name NOT IN ('dbos_branch.locked_file', 'fs.tree')
            AND (t.table_name <> 'dbos_branch.effect' OR t.database_name <> current_database())
            AND (t.table_name NOT IN ('sched.input', 'sched.written') OR t.is_readable)
        ORDER BY 1, 2
    LOOP
        SELECT NULL::int8, NULL::int8, NULL::int8, false INTO inserted, updated, deleted, is_in_files;
        IF may_read THEN
            CONTINUE WHEN is_partial
                AND NOT EXISTS (SELECT 1 FROM dbos_branch.other_keys(in_branch, table_name, table_oid));
            SELECT count(*) FILTER (WHERE d.action = 'insert'), count(*) FILTER (WHERE d.action = 'update'),
                   count(*) FILTER (WHERE d.action = 'delete')
            INTO inserted, updated, deleted FROM dbos_branch_diff(in_branch, table_oid, false) d
            WHERE NOT is_partial
                OR d.key IN (SELECT k.key FROM dbos_branch.other_keys(in_branch, table_name, table_oid) k);
            CONTINUE WHEN inserted + updated + deleted = 0;
            IF table_name = 'fs.xattr' AND database_name = current_database() THEN
                is_in_files := NOT EXISTS (SELECT 1 FROM dbos_branch.other_keys(in_branch, table_name, table_oid));
            END IF;
        END IF;
        RETURN NEXT;
    END LOOP;
END
$$;

-- The columns of some versions of a row. Each has its name, is_changed, and in texts for each version
-- [text, true if that is cut], or null if the row is missing.
CREATE OR REPLACE FUNCTION dbos_branch.compare(in_versions jsonb[]) RETURNS jsonb LANGUAGE sql IMMUTABLE AS $$
    WITH version AS (SELECT * FROM unnest(in_versions) WITH ORDINALITY AS v (fields, number)),
    field AS (
        SELECT k.name, count(DISTINCT coalesce((v.fields -> k.name)::text, '')) > 1 AS is_changed
        FROM (SELECT DISTINCT jsonb_object_keys(fields) AS name FROM version) k, version v
        WHERE v.fields IS NOT NULL GROUP BY k.name
    ), shown AS (
        SELECT f.name, f.is_changed, jsonb_agg(CASE WHEN v.fields IS NOT NULL THEN jsonb_build_array(
                   left(v.fields ->> f.name, f.length), length(v.fields ->> f.name) > f.length) END ORDER BY v.number) AS texts
        FROM (SELECT *, CASE WHEN is_changed THEN 20000 ELSE 1000 END AS length FROM field) f, version v
        GROUP BY f.name, f.is_changed
    )
    SELECT jsonb_agg(to_jsonb(s) ORDER BY s.name) FROM shown s
$$;

-- The extended attributes of an entry. in_changes has those that differ from the trunk's.
CREATE OR REPLACE FUNCTION dbos_branch.xattrs(in_entry jsonb, in_changes jsonb) RETURNS jsonb
LANGUAGE plpgsql STABLE AS $$
BEGIN
    RETURN jsonb_strip_nulls(coalesce((
        SELECT jsonb_object_agg(encode(x.name, 'escape'), x.value) FROM fs.xattr x
        WHERE x.home = (in_entry ->> 'home')::int8 AND x.user_name = in_entry ->> 'user_name'
            AND x.inode = (in_entry ->> 'file_id')::int8), '{}') || coalesce(in_changes, '{}'));
END
$$;

-- An entry's permissions, with the default for one that has none.
CREATE OR REPLACE FUNCTION dbos_branch.mode(in_entry jsonb) RETURNS int4 LANGUAGE sql IMMUTABLE AS $$
    SELECT coalesce((in_entry ->> 'mode')::int4 & 4095,
                    CASE WHEN in_entry ->> 'kind' = '0' THEN 493 WHEN in_entry IS NOT NULL THEN 420 END)
$$;

-- The action is created, deleted, modified, renamed (from old_path) or attributes. content_changed is
-- NULL if only a comparison of the bytes can tell. The extended attributes are NULL if they are equal.
CREATE OR REPLACE FUNCTION dbos_branch.files(in_branch text)
RETURNS TABLE (user_name text, path text, action text, type text, old_path text, old_size int8,
               new_size int8, old_mode int4, new_mode int4, old_uid int8, new_uid int8, old_gid int8,
               new_gid int8, old_xattrs jsonb, new_xattrs jsonb, content_changed bool)
LANGUAGE sql STABLE AS $$
    WITH xattr AS (
        SELECT r ->> 'user_name' AS owner, r ->> 'inode' AS inode,
               jsonb_object_agg(encode((r ->> 'name')::bytea, 'escape'), o -> 'value') AS old_values,
               jsonb_object_agg(encode((r ->> 'name')::bytea, 'escape'), n -> 'value') AS new_values
        FROM (SELECT x.old_row AS o, x.new_row AS n, coalesce(x.new_row, x.old_row) AS r
              FROM dbos_branch.rows_of(in_branch, 'fs.xattr') x) x
        GROUP BY 1, 2
    ), stored AS (
        SELECT d.old_row AS o, d.new_row AS n FROM dbos_branch.rows_of(in_branch, 'public.directory') d
        UNION ALL
        -- A root without a row has the default attributes.
        SELECT coalesce(d.old_row, d.new_row || '{"mode": 16877, "uid": null, "gid": null, "xattrs": null}') || k.key,
               d.new_row || k.key
        FROM dbos_branch.rows_of(in_branch, 'fs.root') d,
             (SELECT '{"parent": "/", "name": "", "kind": 0, "file_id": -1, "size": 0}'::jsonb AS key) k
        WHERE d.new_row IS NOT NULL
    ), entry AS (
        SELECT r ->> 'user_name' AS owner, rtrim(r ->> 'parent', '/') || '/' || (r ->> 'name') AS place,
               r ->> 'file_id' AS inode, o, n, r,
               CASE WHEN o IS NULL THEN 'created' WHEN n IS NULL THEN 'deleted'
                    WHEN o -> 'file_id' <> n -> 'file_id' OR o -> 'version' <> n -> 'version' THEN 'modified'
                    WHEN dbos_branch.attributes(o) <> dbos_branch.attributes(n) OR x.inode IS NOT NULL
                         OR r ->> 'kind' <> '0' AND o -> 'modified_at' <> n -> 'modified_at'
                    THEN 'attributes' END AS change
        FROM (SELECT o, n, coalesce(n, o) AS r FROM stored) d
        LEFT JOIN xattr x ON x.owner = r ->> 'user_name' AND x.inode = r ->> 'file_id'
        WHERE starts_with(r ->> 'parent', '/')
    ), moved AS (
        SELECT e.owner, min(e.place) FILTER (WHERE e.change = 'deleted') AS source, e.inode,
               min(e.place) FILTER (WHERE e.change = 'created') AS target, min(e.o::text)::jsonb AS o
        FROM entry e WHERE e.change IN ('created', 'deleted')
        GROUP BY e.owner, e.inode HAVING count(DISTINCT e.change) = 2
    ), paired AS (
        SELECT e.owner, e.place, e.inode, e.n, e.r, CASE WHEN m.target = e.place THEN m.o ELSE e.o END AS o,
               CASE WHEN m.target = e.place THEN 'renamed' ELSE e.change END AS change,
               CASE WHEN m.target = e.place THEN m.source END AS source
        FROM entry e LEFT JOIN moved m ON m.owner = e.owner AND m.inode = e.inode
        WHERE e.change IS NOT NULL AND m.source IS DISTINCT FROM e.place
    ), tagged AS (
        SELECT p.*,
               CASE WHEN (o ->> 'xattrs')::int4 > 0 THEN dbos_branch.xattrs(o, b.old_values) ELSE '{}' END AS old_tags,
               CASE WHEN (n ->> 'xattrs')::int4 > 0 THEN dbos_branch.xattrs(n, a.new_values) ELSE '{}' END AS new_tags
        FROM paired p
        LEFT JOIN xattr b ON b.owner = p.owner AND b.inode = p.o ->> 'file_id'
        LEFT JOIN xattr a ON a.owner = p.owner AND a.inode = p.inode
    )
    SELECT owner, place, change,
           CASE WHEN r ->> 'kind' = '0' THEN 'directory' WHEN (r ->> 'mode')::int4 >> 12 = 10 THEN 'symlink'
                ELSE 'file' END,
           source, (o ->> 'size')::int8, (n ->> 'size')::int8, dbos_branch.mode(o), dbos_branch.mode(n),
           (o ->> 'uid')::int8, (n ->> 'uid')::int8, (o ->> 'gid')::int8, (n ->> 'gid')::int8,
           CASE WHEN old_tags <> new_tags THEN old_tags END, CASE WHEN old_tags <> new_tags THEN new_tags END,
           CASE WHEN o IS NULL OR n IS NULL OR o -> 'size' <> n -> 'size' THEN true
                WHEN o ->> 'kind' = '0' AND n ->> 'kind' = '0' THEN false
                WHEN o -> 'file_id' = n -> 'file_id' AND o -> 'version' = n -> 'version' AND o -> 'kind' = n -> 'kind'
                     AND o -> 'block_size' = n -> 'block_size' THEN false END
    FROM tagged ORDER BY 1, 2
$$;

-- What waits for the merge: a row for each message, each request about a job and each notification.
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
    UNION ALL
    SELECT 'notify', 'channel ' || n.channel, convert_to(n.payload, 'UTF8'), NULL
    FROM dbos_branch_notifications(in_branch) n
$$;
