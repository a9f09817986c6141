-- The names of the indexes and sequences of the table $1.
SELECT relname::text FROM pg_class
WHERE oid IN (SELECT indexrelid FROM pg_index WHERE indrelid = $1::text::regclass)
   OR relkind = 'S' AND oid IN (SELECT objid FROM pg_depend WHERE refobjid = $1::text::regclass)
ORDER BY 1
