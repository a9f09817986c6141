-- The columns of the table $1, with their types.
SELECT format('%I %s', attname, format_type(atttypid, atttypmod))
FROM pg_attribute
WHERE attrelid = $1::text::regclass AND attnum > 0 AND NOT attisdropped AND attgenerated = ''
ORDER BY 1
