-- How the subject of a question is named, and which accesses belong to it.

-- The quoted name of a table with its schema, as events have it.
CREATE OR REPLACE FUNCTION provenance.table_name(name text) RETURNS text LANGUAGE plpgsql STABLE AS $$
DECLARE
    qualified text := (SELECT quote_ident(n.nspname) || '.' || quote_ident(c.relname)
                       FROM pg_class c JOIN pg_namespace n ON n.oid = c.relnamespace WHERE c.oid = to_regclass(name)::oid);
BEGIN
    -- The events of a dropped table are found by its full name.
    IF qualified IS NULL AND cardinality(parse_ident(name)) <> 2 THEN
        RAISE EXCEPTION 'no such table: %', name USING ERRCODE = 'P0002',
            HINT = 'name a table that was dropped or renamed with its schema';
    END IF;
    RETURN coalesce(qualified, name);
END
$$;

-- The columns of a table. `is_plain`: events hold its values as JSON numbers or booleans.
CREATE OR REPLACE FUNCTION provenance.columns(table_name text)
RETURNS TABLE (name text, is_plain bool, key_position int8) LANGUAGE sql STABLE AS $$
    SELECT a.attname::text, format_type(a.atttypid, NULL) IN ('smallint', 'integer', 'bigint', 'numeric', 'real',
                                                              'double precision', 'boolean')
           OR a.atttypid IN (SELECT t.oid FROM pg_type t WHERE t.typtype = 'd' AND t.typcategory IN ('N', 'B')), k.n
    FROM pg_attribute a LEFT JOIN (
        SELECT u.attnum, u.n FROM pg_constraint c, unnest(c.conkey) WITH ORDINALITY u (attnum, n)
        WHERE c.conrelid = to_regclass(table_name)::oid AND c.contype = 'p') k ON k.attnum = a.attnum
    WHERE a.attrelid = to_regclass(table_name)::oid AND a.attnum > 0 AND NOT a.attisdropped
$$;

-- A key as events have it, from a JSON object or from the key's values separated by commas.
CREATE OR REPLACE FUNCTION provenance.row_key(table_name text, key text) RETURNS text LANGUAGE plpgsql STABLE AS $$
DECLARE
    names text[] := ARRAY(SELECT c.name FROM provenance.columns(table_name) c
                          WHERE c.key_position IS NOT NULL ORDER BY c.key_position);
    parts text[] := CASE WHEN cardinality(names) = 1 THEN ARRAY[key] ELSE string_to_array(key, ',') END;
    typed jsonb;
BEGIN
    IF starts_with(key, '{') THEN
        RETURN key::jsonb::text;
    ELSIF cardinality(names) = 0 THEN
        RAISE EXCEPTION 'table % does not exist or has no primary key', table_name USING ERRCODE = '22023',
            HINT = 'give the key as the JSON object that `dbos provenance events` shows';
    ELSIF cardinality(parts) <> cardinality(names) THEN
        RAISE EXCEPTION 'the key of % is (%), but "%" has % values', table_name, array_to_string(names, ', '), key,
            cardinality(parts) USING ERRCODE = '22023', HINT = 'separate the values with commas, or give a JSON object';
    END IF;
    SELECT jsonb_object_agg(c.name, CASE WHEN c.is_plain THEN parts[c.key_position::int4]::jsonb
                                         ELSE to_jsonb(parts[c.key_position::int4]) END) INTO typed
        FROM provenance.columns(table_name) c WHERE c.key_position IS NOT NULL;
    RETURN typed::text;
EXCEPTION WHEN invalid_text_representation THEN
    RAISE EXCEPTION '"%" is not a key of %, whose key is (%)', key, table_name, array_to_string(names, ', ')
        USING ERRCODE = '22023', HINT = 'separate the values with commas, or give a JSON object';
END
$$;

-- The full name of a subject, as answers show it.
CREATE OR REPLACE FUNCTION provenance.node(subject text) RETURNS text LANGUAGE plpgsql STABLE AS $$
DECLARE
    rest  text := substring(subject, strpos(subject, ':') + 1);
    parts text[] := regexp_match(subject, '^row:((?:"[^"]*"|[^":])+):(.+)$');
BEGIN
    IF subject ~ '^job:[0-9]+$' THEN
        RETURN 'job:0/' || rest;
    ELSIF subject ~ '^table:.' THEN
        RETURN 'table:' || provenance.table_name(rest);
    ELSIF parts IS NOT NULL THEN
        RETURN 'row:' || provenance.table_name(parts[1]) || ':'
               || CASE WHEN parts[2] = '*' THEN '*' ELSE provenance.row_key(provenance.table_name(parts[1]), parts[2]) END;
    ELSIF subject ~ '^(file:.+:[/~]|message:.+/[0-9]+$|(job|queue|workflow|mount|user):.|(transaction|inode):-?[0-9]+$)' THEN
        RETURN subject;
    END IF;
    RAISE EXCEPTION '"%" names no file, job, message or row', subject USING ERRCODE = '22023',
        HINT = 'write file:USER:/PATH, job:ID, message:QUEUE/ID, row:TABLE:KEY, table:NAME, queue:NAME, workflow:ID, '
               || 'mount:ID, user:NAME or transaction:ID';
END
$$;

-- The values by which an access belongs to a subject. A path stands for every file that has had it.
CREATE OR REPLACE FUNCTION provenance.aliases(subject text, since timestamptz) RETURNS text[] LANGUAGE plpgsql STABLE AS $$
DECLARE
    full_name text := provenance.node(subject);
BEGIN
    IF since IS NULL THEN
        RAISE EXCEPTION 'the start of the period is NULL' USING ERRCODE = '22004', HINT = 'use ''-infinity'' for all events';
    ELSIF starts_with(full_name, 'file:') THEN
        RETURN ARRAY(SELECT e.identity FROM dbos_provenance_classified(since, 'infinity', ARRAY[full_name]) e
                     UNION
                     SELECT 'inode:' || f.inode FROM provenance.live_files_where(NULL, split_part(full_name, '/', -1)) f
                     WHERE provenance.file_node(f.user_name, f.parent, f.name) = full_name);
    ELSIF starts_with(full_name, 'message:sub:') THEN
        RETURN ARRAY['offset:' || split_part(full_name, '/', -1)];
    ELSIF starts_with(full_name, 'row:') THEN
        -- TRUNCATE deletes every row.
        RETURN ARRAY[full_name, substring(full_name FROM '^row:(?:"[^"]*"|[^":])+:') || '*'];
    END IF;
    RETURN ARRAY[full_name];
END
$$;

-- Who has used an object, or what an actor has used.
CREATE OR REPLACE FUNCTION provenance.who(node text, since timestamptz DEFAULT '-infinity')
RETURNS TABLE (actor text, user_name text, action text, object text, transactions int8, first_at timestamptz,
               last_at timestamptz) LANGUAGE sql STABLE AS $$
    -- Only the object's own readers matter, but an actor may have read any table.
    SELECT provenance.require_complete(node, cardinality(provenance.tables_of(node)) > 0, since);
    WITH used AS MATERIALIZED (
        SELECT * FROM dbos_provenance_accesses(since, 'infinity', provenance.aliases(node, since))
    )
    SELECT a.actor, a.user_name, a.action, coalesce(f.node, a.object), count(DISTINCT a.transaction_id), min(a.at), max(a.at)
    FROM used a LEFT JOIN provenance.shown_names(
        ARRAY(SELECT DISTINCT u.identity FROM used u WHERE starts_with(u.identity, 'inode:')), since) f USING (identity)
    GROUP BY 1, 2, 3, 4 ORDER BY 6, 1, 3, 4
$$;

-- Raises P0002 with the cause if no access since a time belongs to a subject.
CREATE OR REPLACE FUNCTION provenance.require_known(subject text, since timestamptz) RETURNS bool
LANGUAGE plpgsql STABLE AS $$
DECLARE
    full_name text := provenance.node(subject);
    needed    text := CASE WHEN full_name ~ '^file:' THEN 'public.directory'
                           WHEN full_name ~ '^(message|queue):topic:' THEN 'mq.publication'
                           ELSE (provenance.tables_of(full_name))[1] END;
BEGIN
    IF EXISTS (SELECT 1 FROM dbos_provenance_accesses(since, 'infinity', provenance.aliases(full_name, since))) THEN
        RETURN true;
    ELSIF needed IS NOT NULL AND to_regclass(needed) IS NULL THEN
        RAISE EXCEPTION 'no such table: %', needed USING ERRCODE = 'P0002';
    ELSIF needed IS NOT NULL AND NOT EXISTS (SELECT 1 FROM dbos.provenance_tables t WHERE t.table_name = needed) THEN
        RAISE EXCEPTION 'nothing is known of %, because table % is not captured', full_name, needed USING ERRCODE = 'P0002',
            HINT = format('`dbos provenance enable %s` records what happens from then on', needed);
    END IF;
    RAISE EXCEPTION 'no event names %', full_name USING ERRCODE = 'P0002',
        HINT = 'check the name; its events may also be older than the period, or of a table that you may not read';
END
$$;
