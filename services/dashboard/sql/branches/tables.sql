-- The tables that the branch $1 has changed, without the first $2.
-- Only those that contain $3, unless that is NULL.
SELECT database_name, table_name, table_oid::int8, inserted, updated, deleted,
       (SELECT count(*) = 1 FROM dbos_branch_tables($1) x WHERE x.table_name = t.table_name AND NOT x.is_service)
       AND NOT EXISTS (SELECT 1 FROM dbos_branch_schema_changes($1) s
                       WHERE split_part(s.object, ' ', -1) = split_part(t.table_name, '.', -1)) AS is_revertible
FROM dbos_branch.tables($1) t
WHERE ($3::text IS NULL OR strpos(lower(table_name), lower($3)) > 0)
LIMIT 51 OFFSET $2
