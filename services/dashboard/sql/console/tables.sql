-- The tables and views of this database whose name contains $1.
SELECT table_schema::text, table_name::text,
       quote_ident(table_schema) || '.' || quote_ident(table_name) AS quoted_name,
       obj_description(c.oid, 'pg_class') AS comment
FROM information_schema.tables
JOIN pg_namespace n ON n.nspname = table_schema
JOIN pg_class c ON c.relnamespace = n.oid AND c.relname = table_name
WHERE table_schema NOT IN ('pg_catalog', 'information_schema')
  AND strpos(lower(table_schema || '.' || table_name), lower($1::text)) > 0
ORDER BY 1, 2 LIMIT 500
