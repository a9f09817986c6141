-- The input of `dbos history erase` for the subject $1.
SELECT jsonb_build_object(
    'database', current_database(),
    'subject', $1::text,
    'tables', (
        SELECT coalesce(jsonb_agg(jsonb_build_object(
            'oid', t.table_oid::int8, 'subject_column', t.subject_column,
            'kept', (SELECT jsonb_agg(a.attname) FROM pg_attribute a
                     WHERE a.attrelid = t.table_oid AND a.attnum > 0 AND NOT a.attisdropped
                       AND a.attname::text <> ALL (t.personal_columns)))), '[]')
        FROM dbos.personal_tables t),
    'other_oids', (
        SELECT coalesce(jsonb_agg(c.oid::int8), '[]') FROM pg_class c
        WHERE c.relkind = 'r' AND c.oid NOT IN (SELECT table_oid FROM dbos.personal_tables)))::text
