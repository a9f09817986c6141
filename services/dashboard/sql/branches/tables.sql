-- The tables that the branch $1 has changed, without the first $2.
-- Only those that contain $3, unless that is NULL.
SELECT database_name, table_name, table_oid::int8, inserted, updated, deleted, is_partial
FROM dbos_branch.tables($1)
WHERE ($3::text IS NULL OR strpos(lower(table_name), lower($3)) > 0)
LIMIT 51 OFFSET $2
