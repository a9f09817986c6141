-- The tables and views of this database whose name contains $1.
SELECT n.nspname::text AS table_schema, c.relname::text AS table_name,
       quote_ident(n.nspname) || '.' || quote_ident(c.relname) AS quoted_name,
       obj_description(c.oid, 'pg_class') AS comment
FROM pg_class c JOIN pg_namespace n ON n.oid = c.relnamespace
WHERE c.relkind IN ('r', 'p', 'v', 'm', 'f') AND n.nspname NOT IN ('pg_catalog', 'information_schema')
  AND has_any_column_privilege(c.oid, 'SELECT, INSERT, UPDATE, REFERENCES')
  AND strpos(lower(n.nspname || '.' || c.relname), lower($1::text)) > 0
ORDER BY 1, 2 LIMIT 500
