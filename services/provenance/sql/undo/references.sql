-- The foreign keys to the table $1 that change their own rows: table, columns, referenced columns,
-- whether a delete changes rows, whether an update clears them, and whether their table is captured.
SELECT quote_ident(n.nspname) || '.' || quote_ident(c.relname),
       (SELECT array_agg(a.attname::text ORDER BY array_position(k.conkey, a.attnum)) FROM pg_attribute a
        WHERE a.attrelid = k.conrelid AND a.attnum = ANY (k.conkey)),
       (SELECT array_agg(a.attname::text ORDER BY array_position(k.confkey, a.attnum)) FROM pg_attribute a
        WHERE a.attrelid = k.confrelid AND a.attnum = ANY (k.confkey)),
       k.confdeltype::text IN ('c', 'n', 'd'), k.confupdtype::text IN ('n', 'd'),
       k.conrelid IN (SELECT table_oid FROM dbos.provenance_tables)
FROM pg_constraint k JOIN pg_class c ON c.oid = k.conrelid JOIN pg_namespace n ON n.oid = c.relnamespace
WHERE k.contype = 'f' AND k.confrelid = $1
    AND (k.confdeltype::text IN ('c', 'n', 'd') OR k.confupdtype::text IN ('n', 'd'))
