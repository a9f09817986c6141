-- The tables that the caller may read, and whether row-level security restricts it there.
SELECT c.oid::int8, n.nspname || '.' || c.relname, row_security_active(c.oid)
FROM pg_class c JOIN pg_namespace n ON n.oid = c.relnamespace
WHERE c.relkind = 'r' AND n.nspname <> 'pg_catalog' AND has_table_privilege(c.oid, 'SELECT')
  AND has_schema_privilege(n.oid, 'USAGE')
