-- Parameter: the name of a relation. Returns no row unless it is a view with a definition.
SELECT pg_catalog.pg_get_viewdef(c.oid, true) AS "Query"
FROM pg_catalog.pg_class c
WHERE c.oid = $1::regclass AND c.relkind = 'v' AND pg_catalog.pg_get_viewdef(c.oid, true) <> ''
