-- Parameters: regular expressions for the schema (empty: the search path), the name and the kind.
SELECT n.nspname AS "Schema",
       c.relname AS "Name",
       CASE c.relkind WHEN 'S' THEN 'sequence' WHEN 'v' THEN 'view' WHEN 'm' THEN 'materialized view'
                      WHEN 'i' THEN 'index' ELSE 'table' END AS "Type",
       pg_catalog.pg_get_userbyid(c.relowner) AS "Owner"
FROM pg_catalog.pg_class c
JOIN pg_catalog.pg_namespace n ON n.oid = c.relnamespace
WHERE n.nspname ~ $1 AND c.relname ~ $2 AND c.relkind::text ~ $3
  AND ($1 <> '' OR n.nspname <> 'pg_catalog' AND pg_catalog.pg_table_is_visible(c.oid))
ORDER BY 1, 2
