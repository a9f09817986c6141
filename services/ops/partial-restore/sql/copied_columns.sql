-- The columns that a COPY of the table $1 has: the quoted name, whether it holds regclass values,
-- and whether it is an array of them.
SELECT quote_ident(attname), atttypid IN ('regclass'::regtype, 'regclass[]'::regtype), atttypid = 'regclass[]'::regtype
FROM pg_attribute
WHERE attrelid = $1::text::regclass AND attnum > 0 AND NOT attisdropped AND attgenerated = ''
ORDER BY attnum
