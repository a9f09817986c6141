-- The accesses to files, messages, jobs and users' rows. The kernel derives them from its events, and
-- these functions add the names of files. Every question is asked of the accesses.
--
-- All functions run with their caller's rights, so a caller learns only what its events show.

-- True for a detached file, and for the temporary names of `dbos fs put` and `dbos fs rm`.
CREATE OR REPLACE FUNCTION provenance.is_hidden(parent text, name text) RETURNS bool LANGUAGE sql IMMUTABLE AS $$
    SELECT starts_with(parent, '~') OR name ~ '^\..*\.[0-9a-f]{32}\.part$'
$$;

CREATE OR REPLACE FUNCTION provenance.file_node(user_name text, parent text, name text) RETURNS text
LANGUAGE sql IMMUTABLE AS $$
    SELECT 'file:' || user_name || ':' || CASE WHEN parent = '/' THEN '' ELSE parent END || '/' || name
$$;

-- The names of the files that exist, if the caller may list them.
CREATE OR REPLACE FUNCTION provenance.live_files()
RETURNS TABLE (inode text, user_name text, parent text, name text, is_alias bool) LANGUAGE plpgsql STABLE AS $$
BEGIN
    IF to_regclass('public.localized_file') IS NOT NULL
       AND has_table_privilege(to_regclass('public.directory')::oid, 'SELECT') THEN
        RETURN QUERY SELECT d.file_id::text, d.user_name, d.parent, d.name, d.is_alias
                     FROM public.directory d WHERE d.kind <> 0;
    END IF;
END
$$;

-- As provenance.live_files, for some inodes or for one last part of a path.
CREATE OR REPLACE FUNCTION provenance.live_files_where(inodes int8[], last_part text)
RETURNS TABLE (inode text, user_name text, parent text, name text, is_alias bool) LANGUAGE plpgsql STABLE AS $$
BEGIN
    IF cardinality(inodes) = 0 OR to_regclass('public.localized_file') IS NULL
       OR has_table_privilege(to_regclass('public.directory')::oid, 'SELECT') IS NOT TRUE THEN
        RETURN;
    ELSIF inodes IS NULL THEN
        RETURN QUERY SELECT d.file_id::text, d.user_name, d.parent, d.name, d.is_alias
                     FROM public.directory d WHERE d.kind <> 0 AND d.name = last_part;
    ELSE
        RETURN QUERY SELECT d.file_id::text, d.user_name, d.parent, d.name, d.is_alias
                     FROM public.directory d WHERE d.kind <> 0 AND d.file_id IN (SELECT unnest(inodes));
    END IF;
END
$$;

-- The name that answers show for each file among some identities: the last one that was not hidden.
CREATE OR REPLACE FUNCTION provenance.shown_names(identities text[], since timestamptz)
RETURNS TABLE (identity text, node text) LANGUAGE sql STABLE AS $$
    WITH file AS MATERIALIZED (
        SELECT DISTINCT substring(i, 7)::int8 AS inode FROM unnest(identities) i WHERE i ~ '^inode:-?[0-9]+$'
    ), live AS MATERIALIZED (
        SELECT * FROM provenance.live_files_where(ARRAY(SELECT inode FROM file), NULL)
    ), seen AS (
        -- No earlier name can take the place of a visible one.
        SELECT e.at, e.kind <> 'delete' AS stays, coalesce(e.new_row, e.old_row) AS entry
        FROM dbos_provenance_classified(since, 'infinity', ARRAY(
            SELECT 'name:inode:' || f.inode FROM file f
            EXCEPT SELECT 'name:inode:' || l.inode FROM live l WHERE NOT provenance.is_hidden(l.parent, l.name))) e
    ), named AS (
        SELECT entry->>'file_id' AS inode, entry->>'user_name' AS user_name, entry->>'parent' AS parent,
               entry->>'name' AS name, bool_or(entry->>'is_alias' = 'true') AS is_alias, max(at) AS named_at,
               max(at) FILTER (WHERE stays) AS kept_at
        FROM seen GROUP BY 1, 2, 3, 4
        UNION ALL
        SELECT l.inode, l.user_name, l.parent, l.name, l.is_alias, 'infinity', 'infinity' FROM live l
    )
    SELECT DISTINCT ON (n.inode) 'inode:' || n.inode, provenance.file_node(n.user_name, n.parent, n.name) FROM named n
    ORDER BY n.inode, provenance.is_hidden(n.parent, n.name), n.named_at DESC, n.kept_at DESC NULLS LAST,
             n.is_alias IS TRUE, n.parent, n.name
$$;

-- Who did what to which object. Data flows with the actions `read` and `write`. The others are
-- `delete`, `rename`, `scan` (a query of a queue's tables), `submit` and `cancel`.
--
-- `identity` stays the same when a file is renamed, and when a subscription copies a publication.
CREATE OR REPLACE FUNCTION provenance.accesses_between(since timestamptz, until timestamptz)
RETURNS TABLE (at timestamptz, transaction_id int8, actor text, action text, object text, block int8, container text,
               identity text, user_name text, procedure_name text, workflow text, mount text) LANGUAGE sql STABLE AS $$
    WITH access AS MATERIALIZED (SELECT * FROM dbos_provenance_accesses(since, until, NULL))
    SELECT a.at, a.transaction_id, a.actor, a.action, coalesce(f.node, a.object), a.block, a.container, a.identity,
           a.user_name, a.procedure_name, a.workflow, a.mount
    FROM access a LEFT JOIN provenance.shown_names(
        ARRAY(SELECT DISTINCT o.identity FROM access o WHERE starts_with(o.identity, 'inode:')), since) f USING (identity)
$$;

-- Only a new view is opened to all roles, so an administrator's REVOKE outlasts an upgrade.
DO $do$
DECLARE
    has_accesses bool := to_regclass('provenance.accesses') IS NOT NULL;
    has_writers bool := to_regclass('provenance.writers') IS NOT NULL;
BEGIN
    CREATE OR REPLACE VIEW provenance.accesses AS
    SELECT * FROM provenance.accesses_between('-infinity', 'infinity');

    -- The first and the last writer of each row, message and block. A file's creation, truncation and
    -- deletion have no block.
    CREATE OR REPLACE VIEW provenance.writers AS
    SELECT object, block, count(*) AS writes,
           (array_agg(actor ORDER BY at, transaction_id))[1] AS first_writer, min(at) AS first_at,
           (array_agg(actor ORDER BY at DESC, transaction_id DESC))[1] AS last_writer, max(at) AS last_at
    FROM provenance.accesses_between('-infinity', 'infinity') WHERE action IN ('write', 'delete') GROUP BY object, block;

    IF NOT has_accesses THEN
        GRANT SELECT ON provenance.accesses TO PUBLIC;
    END IF;
    IF NOT has_writers THEN
        GRANT SELECT ON provenance.writers TO PUBLIC;
    END IF;
END
$do$;

-- Compares the reads of the last hour with those of a usual hour. Read events may be repeated, so an
-- actor counts once a second.
CREATE OR REPLACE FUNCTION provenance.default_score() RETURNS TABLE (object text, score float8) LANGUAGE sql STABLE AS $$
    SELECT r.object, count(*) FILTER (WHERE r.at > now() - interval '1 hour')::float8
                     / (1 + count(*) FILTER (WHERE r.at <= now() - interval '1 hour')::float8
                            / greatest(1, extract(epoch FROM now() - min(r.at))::float8 / 3600 - 1))
    FROM (SELECT DISTINCT a.object, a.actor, date_trunc('second', a.at) AS at
          FROM provenance.accesses_between('-infinity', 'infinity') a WHERE a.action = 'read') r
    GROUP BY r.object
$$;

-- An administrator may replace this view. The history service runs its text over the archive.
DO $do$
BEGIN
    IF to_regclass('provenance.score') IS NULL THEN
        CREATE VIEW provenance.score AS SELECT object, score FROM provenance.default_score();
        GRANT SELECT ON provenance.score TO PUBLIC;
    END IF;
END
$do$;
