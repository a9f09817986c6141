-- Tables and files as they were, and their changes from then on.

-- The changes of a table, row, file or message after a time, in order.
CREATE OR REPLACE FUNCTION provenance.changes(node text, after timestamptz DEFAULT '-infinity')
RETURNS TABLE (at timestamptz, transaction_id int8, actor text, kind text, table_name text, key jsonb, old_row jsonb,
               new_row jsonb) LANGUAGE sql STABLE AS $$
    SELECT e.at, e.transaction_id, e.actor, e.kind, e.table_name, e.key, e.old_row, e.new_row
    FROM dbos_provenance_classified(after, 'infinity', provenance.aliases(node, after)) e
    WHERE e.kind <> 'read' AND e.at > after
    ORDER BY e.at, e.partition_id, e.position
$$;

-- Why no events can undo the changes of a table for the caller, or NULL.
CREATE OR REPLACE FUNCTION provenance.obstacle(relation text, moment timestamptz) RETURNS text
LANGUAGE plpgsql STABLE AS $$
DECLARE
    captured record;
BEGIN
    SELECT t.* INTO captured FROM dbos.provenance_tables t WHERE t.table_name = relation;
    IF (moment <= clock_timestamp()) IS NOT TRUE THEN
        RAISE EXCEPTION 'the time must be in the past' USING ERRCODE = '22023';
    END IF;
    RETURN CASE
        WHEN coalesce(captured.level, 'writes') = 'writes' THEN 'its rows are not captured'
        WHEN NOT EXISTS (SELECT 1 FROM provenance.columns(relation) c WHERE c.key_position IS NOT NULL)
            THEN 'it has no primary key'
        WHEN captured.writes_since > moment THEN 'it has been captured only since ' || captured.writes_since
        WHEN captured.layout_since > moment THEN 'it was created, restored or altered at ' || captured.layout_since
        WHEN row_security_active(relation) THEN 'row-level security hides its events from you'
        WHEN NOT EXISTS (SELECT 1 FROM dbos_provenance_readable() r
                         WHERE r.table_oid = captured.table_oid AND r.since <= moment)
            THEN 'you have not had the right to read it ever since'
        -- A rollback leaves no events. It does no harm to a moment before the time that it restored.
        ELSE (SELECT 'the cluster was rolled back at ' || e.at FROM dbos.events e
              WHERE e.kind = 'rollback' AND e.at > moment
                AND substring(e.detail FROM 'stamp ([0-9]+)')::int8 < extract(epoch FROM moment) * 1000000
              LIMIT 1) END;
END
$$;

-- Raises 55000 unless the retained events can undo all changes of a table after a moment.
CREATE OR REPLACE FUNCTION provenance.require_history(relation text, moment timestamptz) RETURNS void
LANGUAGE plpgsql STABLE AS $$
DECLARE
    cause text := provenance.obstacle(relation, moment);
BEGIN
    cause := CASE
        WHEN cause IS NOT NULL THEN cause
        WHEN EXISTS (SELECT 1 FROM dbos.provenance_partitions p WHERE p.removed_until > moment)
            THEN 'events since then may have been removed'
        ELSE (SELECT CASE e.kind WHEN 'gap' THEN 'events were lost' WHEN 'truncate' THEN 'it was truncated'
                                 ELSE 'a change was captured without its rows' END || ' at ' || e.at
              FROM dbos_provenance_between(moment, 'infinity') e
              WHERE e.at > moment AND (e.kind = 'gap' OR (e.table_oid = to_regclass(relation)::oid
                    AND e.kind IN ('insert', 'update', 'delete', 'truncate')
                    AND e.database_name = current_database() AND e.old_row IS NULL AND e.new_row IS NULL))
              LIMIT 1) END;
    IF cause IS NOT NULL THEN
        RAISE EXCEPTION 'table % as of % is not known: %', relation, moment, cause USING ERRCODE = '55000',
            HINT = 'AS OF SYSTEM TIME reads the last minutes of any table';
    END IF;
END
$$;

-- The rows of a table in the form that events have. `key_part` selects rows by some columns of their key.
CREATE OR REPLACE FUNCTION provenance.live_rows(name text, key_part jsonb)
RETURNS TABLE (key jsonb, content jsonb) LANGUAGE plpgsql SET TimeZone = 'UTC' AS $$
DECLARE
    relation  text := provenance.table_name(name);
    whole     text;
    keyed     text;
    condition text := (SELECT string_agg(format('t.%I = %L', k.key, k.value), ' AND ') FROM jsonb_each_text(key_part) k);
BEGIN
    IF EXISTS (SELECT jsonb_object_keys(key_part)
               EXCEPT SELECT c.name FROM provenance.columns(relation) c WHERE c.key_position IS NOT NULL) THEN
        RAISE EXCEPTION '% has a column that is not in the key of %', key_part, relation USING ERRCODE = '22023';
    END IF;
    SELECT string_agg(c.pair, ', '), string_agg(c.pair, ', ') FILTER (WHERE c.key_position IS NOT NULL) INTO whole, keyed
        FROM (SELECT format('(%L, to_jsonb(t.%I%s))', a.name, a.name, CASE WHEN a.is_plain THEN '' ELSE '::text' END) AS pair,
                     a.key_position FROM provenance.columns(relation) a) c;
    RETURN QUERY EXECUTE format('SELECT (SELECT jsonb_object_agg(n, v) FROM (VALUES %s) c (n, v)), '
                                || '(SELECT jsonb_object_agg(n, v) FROM (VALUES %s) c (n, v)) FROM %s t WHERE %s',
                                keyed, whole, relation, coalesce(condition, 'true'));
END
$$;

-- The result of provenance.live_rows at a moment. The table must have been captured ever since.
CREATE OR REPLACE FUNCTION provenance.table_as_of(name text, moment timestamptz, key_part jsonb DEFAULT '{}')
RETURNS TABLE (key jsonb, content jsonb) LANGUAGE plpgsql SET TimeZone = 'UTC' AS $$
DECLARE
    relation text := provenance.table_name(name);
    keys     jsonb[];
    contents jsonb[];
BEGIN
    PERFORM provenance.require_history(relation, moment);
    -- The rows are read before the events, so a change between the two reads is undone too.
    SELECT array_agg(l.key), array_agg(l.content) INTO keys, contents FROM provenance.live_rows(relation, key_part) l;
    RETURN QUERY
        WITH version AS (
            SELECT e.key, e.old_row AS content, e.at, e.partition_id, e.position
            FROM dbos_provenance_between(moment, 'infinity') e
            WHERE e.database_name = current_database() AND e.table_oid = to_regclass(relation)::oid AND e.at > moment
              AND e.kind IN ('insert', 'update', 'delete') AND e.key @> key_part
            UNION ALL
            SELECT l.key, l.content, 'infinity', 0, 0 FROM unnest(keys, contents) l (key, content)
        ), first AS (
            SELECT DISTINCT ON (v.key) v.key, v.content FROM version v ORDER BY v.key, v.at, v.partition_id, v.position
        )
        SELECT f.key, f.content FROM first f WHERE f.content IS NOT NULL;
END
$$;

-- The content of a file of at most 16 MiB at a moment.
CREATE OR REPLACE FUNCTION provenance.file_as_of(user_name text, path text, moment timestamptz) RETURNS bytea
LANGUAGE plpgsql AS $$
DECLARE
    entry    jsonb;
    size     int8;
    blocks   text;
    selector jsonb;
    starts   int8[];
    parts    bytea[];
BEGIN
    SELECT d.content INTO entry FROM provenance.table_as_of('public.directory', moment, jsonb_build_object(
        'user_name', user_name, 'parent', fs.parent_path(path), 'name', split_part(path, '/', -1))) d;
    size := (entry->>'size')::int8;
    IF entry IS NULL OR entry->>'kind' = '0' THEN
        RAISE EXCEPTION 'user % had no file % at %', user_name, path, moment USING ERRCODE = '58P01';
    ELSIF size > 16777216 THEN
        RAISE EXCEPTION '% had % bytes, more than 16 MiB', path, size USING ERRCODE = '54000',
            HINT = 'read its blocks with provenance.table_as_of';
    END IF;
    blocks := CASE entry->>'kind' WHEN '1' THEN 'localized_file' ELSE 'parallel_file' END;
    selector := jsonb_build_object('file_id', entry->'file_id')
                || CASE entry->>'kind' WHEN '1' THEN jsonb_build_object('home', entry->'home') ELSE '{}' END;
    SELECT array_agg((b.key->>'block_no')::int8 * (entry->>'block_size')::int8), array_agg((b.content->>'data')::bytea)
        INTO starts, parts FROM provenance.table_as_of('public.' || blocks, moment, selector) b
        -- A direct write stores its blocks before it extends the file.
        WHERE (b.key->>'block_no')::int8 * (entry->>'block_size')::int8 < size;
    IF array_position(parts, NULL) IS NOT NULL THEN
        RAISE EXCEPTION 'the content of % has changed since %, and its data was not captured', path, moment
            USING ERRCODE = '55000',
                  HINT = format('`dbos provenance enable %s --level reads --omit ""` captures it from now on', blocks);
    END IF;
    -- Each block is preceded by the zeros of the hole before it. An empty block marks the end.
    RETURN (SELECT string_agg(decode(repeat('00', s.hole::int4), 'hex') || s.data, ''::bytea ORDER BY s.start)
            FROM (SELECT p.start, p.data,
                         p.start - coalesce(lag(p.start + octet_length(p.data)) OVER (ORDER BY p.start), 0) AS hole
                  FROM unnest(starts || size, parts || ''::bytea) p (start, data)) s);
END
$$;
