-- The columns of the relation $2 in the schema $1. A domain counts as its base type.
WITH RECURSIVE domains AS (
    SELECT oid, typbasetype AS base, typtypmod AS modifier FROM pg_catalog.pg_type WHERE typtype = 'd'
), resolved AS (
    SELECT * FROM domains WHERE base NOT IN (SELECT oid FROM domains)
    UNION ALL
    SELECT d.oid, r.base, r.modifier FROM domains d JOIN resolved r ON r.oid = d.base
)
SELECT a.attname::text AS name,
       coalesce(d.base, a.atttypid) AS type,
       coalesce(d.modifier, a.atttypmod) AS modifier,
       pg_catalog.array_position(k.conkey, a.attnum) AS key_position,
       (SELECT pg_catalog.json_agg(e.enumlabel::text)::text FROM pg_catalog.pg_enum e
        WHERE e.enumtypid = coalesce(d.base, a.atttypid)) AS labels
FROM pg_catalog.pg_class c
JOIN pg_catalog.pg_namespace n ON n.oid = c.relnamespace
JOIN pg_catalog.pg_attribute a ON a.attrelid = c.oid
LEFT JOIN resolved d ON d.oid = a.atttypid
LEFT JOIN pg_catalog.pg_constraint k ON k.conrelid = c.oid AND k.contype = 'p'
WHERE n.nspname = $1 AND c.relname = $2 AND c.relkind IN ('r', 'v', 'f')
  AND a.attnum > 0 AND NOT a.attisdropped
ORDER BY a.attnum
