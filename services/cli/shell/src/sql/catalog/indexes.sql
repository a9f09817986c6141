-- Parameter: the name of a table.
SELECT c.relname AS "Index",
       CASE WHEN i.indisprimary THEN 'primary key' WHEN i.indisunique THEN 'unique' ELSE '' END AS "Constraint",
       pg_catalog.pg_get_indexdef(i.indexrelid, 0, true) AS "Definition"
FROM pg_catalog.pg_index i
JOIN pg_catalog.pg_class c ON c.oid = i.indexrelid
WHERE i.indrelid = $1::regclass
ORDER BY i.indisprimary DESC, c.relname
