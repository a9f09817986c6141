-- Parameter: the name of a table.
SELECT r.conname AS "Check", pg_catalog.pg_get_constraintdef(r.oid, true) AS "Definition"
FROM pg_catalog.pg_constraint r
WHERE r.conrelid = $1::regclass AND r.contype = 'c'
ORDER BY 1
