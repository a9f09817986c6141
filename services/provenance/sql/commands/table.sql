-- The relation that $1 names, or no row: its quoted name, its level and its omitted columns.
SELECT quote_ident(n.nspname) || '.' || quote_ident(c.relname), t.level, coalesce(t.omitted, '{}')
FROM pg_class c JOIN pg_namespace n ON n.oid = c.relnamespace LEFT JOIN dbos.provenance_tables t ON t.table_oid = c.oid
WHERE c.oid = to_regclass($1::text)::oid
