-- The conflicts before a merge, and the record of it afterwards.

-- The path for which a row of a table stands, or NULL.
CREATE OR REPLACE FUNCTION dbos_branch.path_of(in_table text, in_key jsonb) RETURNS text
LANGUAGE sql IMMUTABLE AS $$
    SELECT CASE in_table WHEN 'fs.root' THEN '/' WHEN 'public.directory'
           THEN rtrim(in_key ->> 'parent', '/') || '/' || (in_key ->> 'name') END
$$;

-- What the task of a review has read, and the trunk has changed since. Other branches have no rows.
CREATE OR REPLACE FUNCTION dbos_branch.changed_inputs(in_branch text)
RETURNS TABLE (database_name text, table_name text, key jsonb, user_name text, path text, reason text)
LANGUAGE plpgsql STABLE AS $$
BEGIN
    RETURN QUERY
    SELECT r.database_name, r.table_name, r.key, CASE WHEN r.place IS NOT NULL THEN r.key ->> 'user_name' END,
           r.place, r.reason
    FROM (SELECT x.*, dbos_branch.path_of(x.table_name, x.key) AS place
          FROM dbos_branch_stale_reads(in_branch) x) r;
END
$$;

-- What both sides have changed, with the row of each. A file has its user and path. Constraints,
-- locks and reads are checked only by dbos_check_merge.
CREATE OR REPLACE FUNCTION dbos_branch.conflicts(in_branch text)
RETURNS TABLE (database_name text, table_name text, key jsonb, user_name text, path text, reason text,
               base_row jsonb, branch_row jsonb, trunk_row jsonb) LANGUAGE plpgsql STABLE AS $$
BEGIN
    RETURN QUERY
    WITH listed AS (
        SELECT c.*, dbos_branch.path_of(c.table_name, c.key) AS place FROM dbos_branch_conflicts(in_branch) c
    )
    SELECT c.database_name, c.table_name, c.key, CASE WHEN c.place IS NOT NULL THEN c.key ->> 'user_name' END,
           c.place, c.reason, c.base_row, c.branch_row, c.trunk_row
    FROM listed c
    -- The conflict of a block or a detached entry repeats that of its file.
    WHERE NOT (dbos_branch.is_of_blocks(c.table_name) OR starts_with(coalesce(c.place, ''), '~'))
        OR NOT EXISTS (SELECT 1 FROM listed f WHERE starts_with(f.place, '/'));
    -- The next statement needs the right to read the entries.
    IF NOT EXISTS (SELECT 1 FROM dbos_branch.rows_of(in_branch, 'public.directory')) THEN
        RETURN;
    END IF;
    RETURN QUERY
    WITH removed AS (
        SELECT e.old_row, e.new_row, x.* FROM dbos_branch.rows_of(in_branch, 'public.directory') e
        CROSS JOIN LATERAL jsonb_to_record(e.old_row)
            AS x (home int8, user_name text, parent text, name text, kind int4)
        WHERE e.old_row IS NOT NULL AND starts_with(x.parent, '/')
    ), occupied AS (
        SELECT DISTINCT r.home, r.user_name, r.parent, r.name, r.old_row, r.new_row FROM removed r
        CROSS JOIN LATERAL (SELECT d.parent, d.name FROM public.directory d WHERE d.home = r.home
            AND d.user_name = r.user_name AND d.parent = fs.child_path(r.parent, r.name)) d
        LEFT JOIN removed k ON k.user_name = r.user_name AND k.parent = d.parent AND k.name = d.name
        WHERE r.kind = 0 AND r.new_row ->> 'kind' IS DISTINCT FROM '0' AND k.name IS NULL
    )
    SELECT current_database()::text, 'public.directory'::text,
           jsonb_build_object('home', o.home, 'user_name', o.user_name, 'parent', o.parent, 'name', o.name),
           o.user_name, fs.child_path(o.parent, o.name), 'the trunk has created an entry in this directory'::text,
           o.old_row, o.new_row,
           (SELECT to_jsonb(d) FROM public.directory d
            WHERE d.home = o.home AND d.user_name = o.user_name AND d.parent = o.parent AND d.name = o.name)
    FROM occupied o;
END
$$;

-- Lets an undo find the merge, and ends a review. An undo finds the commit of an atomic job by that job.
CREATE OR REPLACE FUNCTION dbos_branch.record_merge(in_merge jsonb) RETURNS bool
LANGUAGE plpgsql SECURITY DEFINER SET search_path = pg_catalog, public, pg_temp AS $$
DECLARE
    branch text := in_merge ->> 'name';
    job    text := current_setting('dbos.login_job', true);
BEGIN
    IF starts_with(branch, 'job-' || replace(job, '/', '-') || '-') OR branch ~ '^message-[0-9a-f]{16}-' THEN
        RETURN false;
    END IF;
    IF starts_with(branch, 'job-') AND to_regproc('sched.report_review') IS NOT NULL THEN
        PERFORM sched.report_review(branch);
    END IF;
    DELETE FROM dbos_branch.merge m WHERE m.home = 0 AND m.began_at < now() - interval '90 days';
    INSERT INTO dbos_branch.merge (name, owner, transaction_id, objects)
    VALUES (branch, to_regrole(quote_ident(in_merge ->> 'owner'))::oid, (in_merge ->> 'transaction_id')::int8,
            ARRAY(SELECT c.object FROM dbos_branch_schema_changes(branch) c LIMIT 100))
    ON CONFLICT DO NOTHING;
    RETURN true;
END
$$;
REVOKE EXECUTE ON FUNCTION dbos_branch.record_merge FROM PUBLIC;
