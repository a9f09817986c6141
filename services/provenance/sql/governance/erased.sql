-- Records that the live rows of $1 are erased, with the marks that applied and those of the
-- dropped tables $2. What an earlier attempt has found stays.
UPDATE governance.forgotten SET erasure = jsonb_build_object(
    'subject', subject,
    'linked', coalesce(erasure -> 'linked', '[]'),
    'uncertain', coalesce(erasure -> 'uncertain', '[]'),
    'examined', coalesce(erasure -> 'examined', '[]'),
    'database_oid', (SELECT oid::int8 FROM pg_database WHERE datname = current_database()),
    'erased_at_us', (extract(epoch FROM clock_timestamp()) * 1000000)::int8,
    'tables', (
        SELECT coalesce(jsonb_agg(jsonb_build_object(
            'oid', t.table_oid::int8, 'name', t.table_name, 'subject', jsonb_build_array(s.attnum, s.attname),
            'columns', (SELECT coalesce(jsonb_agg(jsonb_build_array(n.number, coalesce(a.attname::text, ''))), '[]')
                        FROM unnest(t.personal_numbers) n (number)
                        LEFT JOIN pg_attribute a
                            ON a.attrelid = t.table_oid AND a.attnum = n.number AND NOT a.attisdropped))), '[]')
        FROM dbos.personal_tables t
        JOIN pg_attribute s ON s.attrelid = t.table_oid AND s.attname::text = t.subject_column)
        || (SELECT coalesce(jsonb_agg(d::jsonb), '[]') FROM unnest($2::text[]) d))
WHERE subject = $1
