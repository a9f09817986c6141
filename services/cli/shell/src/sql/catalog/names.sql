-- The names that the shell completes, quoted where necessary.
WITH relation AS (
    SELECT c.oid, n.nspname::text AS schema_name, c.relname::text AS name
    FROM pg_catalog.pg_class c
    JOIN pg_catalog.pg_namespace n ON n.oid = c.relnamespace
    WHERE c.relkind IN ('r', 'v', 'S') AND n.nspname NOT IN ('pg_catalog', 'information_schema')
)
SELECT quote_ident(name) FROM relation WHERE pg_catalog.pg_table_is_visible(oid)
UNION
SELECT quote_ident(schema_name) || '.' || quote_ident(name) FROM relation
UNION
SELECT quote_ident(a.attname::text)
FROM relation r JOIN pg_catalog.pg_attribute a ON a.attrelid = r.oid
WHERE a.attnum > 0 AND NOT a.attisdropped
UNION
SELECT quote_ident(p.proname::text)
FROM pg_catalog.pg_proc p JOIN pg_catalog.pg_namespace n ON n.oid = p.pronamespace
WHERE n.nspname NOT IN ('pg_catalog', 'information_schema')
