-- The columns of the table $1: name, type with and without its modifier or domain, whether generated, whether in the key.
SELECT a.attname::text, format_type(a.atttypid, a.atttypmod),
       format_type(CASE WHEN t.typtype::text = 'd' THEN t.typbasetype ELSE a.atttypid END, -1),
       a.attgenerated::text = 's',
       EXISTS (SELECT 1 FROM pg_constraint k WHERE k.conrelid = a.attrelid AND k.contype = 'p' AND a.attnum = ANY (k.conkey))
FROM pg_attribute a LEFT JOIN pg_type t ON t.oid = a.atttypid
WHERE a.attrelid = $1 AND a.attnum > 0 AND NOT a.attisdropped ORDER BY a.attnum
