-- The input of `dbos history erase` for the subject $1 and its linked rows $2.
SELECT jsonb_build_object(
    'database', current_database(),
    'subject', $1::text,
    'linked', to_jsonb($2::text[]),
    'tables', (
        SELECT coalesce(jsonb_agg(jsonb_build_object(
            'oid', t.table_oid::int8, 'subject_column', t.subject_column,
            'kept', (SELECT jsonb_agg(a.attname) FROM pg_attribute a
                     WHERE a.attrelid = t.table_oid AND a.attnum > 0 AND NOT a.attisdropped
                       AND (a.attname::text = t.subject_column
                            OR a.attname::text <> ALL (t.personal_columns || t.former_columns))))), '[]')
        FROM dbos.personal_tables t),
    'other_oids', (
        SELECT coalesce(jsonb_agg(c.oid::int8), '[]') FROM pg_class c
        WHERE c.relkind = 'r' AND c.oid NOT IN (SELECT table_oid FROM dbos.personal_tables)))::text
