-- The captured tables, without the first $1.
-- Only those that contain $2, unless that is NULL.
SELECT table_name, level, array_to_string(omitted, ', ') AS omitted
FROM dbos.provenance_tables
WHERE ($2::text IS NULL OR strpos(lower(table_name), lower($2)) > 0)
ORDER BY table_name
LIMIT 51 OFFSET $1::int8
