-- Parameter: the name of a relation. Returns no row unless it has a comment.
SELECT pg_catalog.obj_description(c.oid, 'pg_class') AS "Description"
FROM pg_catalog.pg_class c
WHERE c.oid = $1::regclass AND pg_catalog.obj_description(c.oid, 'pg_class') IS NOT NULL
