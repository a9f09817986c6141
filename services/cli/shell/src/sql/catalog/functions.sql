-- Parameters: regular expressions for the schema (empty: the search path) and the name.
SELECT n.nspname AS "Schema",
       p.proname AS "Name",
       pg_catalog.pg_get_function_result(p.oid) AS "Result data type",
       pg_catalog.pg_get_function_arguments(p.oid) AS "Argument data types"
FROM pg_catalog.pg_proc p
JOIN pg_catalog.pg_namespace n ON n.oid = p.pronamespace
WHERE n.nspname ~ $1 AND p.proname ~ $2
  AND ($1 <> '' OR n.nspname <> 'pg_catalog' AND pg_catalog.pg_function_is_visible(p.oid))
ORDER BY 1, 2, 4
