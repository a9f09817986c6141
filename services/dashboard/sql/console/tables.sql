-- The tables and views of this database whose name contains $1.
SELECT table_schema::text, table_name::text,
       quote_ident(table_schema) || '.' || quote_ident(table_name) AS quoted_name
FROM information_schema.tables
WHERE table_schema NOT IN ('pg_catalog', 'information_schema')
  AND strpos(lower(table_schema || '.' || table_name), lower($1::text)) > 0
ORDER BY 1, 2 LIMIT 500
