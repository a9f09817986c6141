-- Parameter: the name of a table. Lists its foreign keys, and those that refer to it.
SELECT r.conrelid::regclass::text AS "Table", r.conname AS "Foreign key",
       pg_catalog.pg_get_constraintdef(r.oid, true) AS "Definition"
FROM pg_catalog.pg_constraint r
WHERE r.contype = 'f' AND (r.conrelid = $1::regclass OR r.confrelid = $1::regclass)
ORDER BY r.conrelid <> $1::regclass, 1, 2
