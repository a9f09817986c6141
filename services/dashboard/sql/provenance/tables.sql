-- The captured tables, without the first $1.
SELECT table_name, level, array_to_string(omitted, ', ') AS omitted
FROM dbos.provenance_tables
ORDER BY table_name
LIMIT 51 OFFSET $1::int8
