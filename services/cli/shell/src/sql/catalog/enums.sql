-- Parameters: regular expressions for the schema (empty: the search path) and the name.
SELECT n.nspname AS "Schema", t.typname AS "Name",
       string_agg(e.enumlabel::text, ', ' ORDER BY e.enumsortorder) AS "Elements"
FROM pg_catalog.pg_type t
JOIN pg_catalog.pg_namespace n ON n.oid = t.typnamespace
LEFT JOIN pg_catalog.pg_enum e ON e.enumtypid = t.oid
WHERE t.typtype = 'e' AND n.nspname ~ $1 AND t.typname ~ $2
  AND ($1 <> '' OR pg_catalog.pg_type_is_visible(t.oid))
GROUP BY 1, 2
ORDER BY 1, 2
