-- The changes of the branch $1 in the table $2, without the first $3.
SELECT action, left(old_row::text, 2000) AS old_row, left(new_row::text, 2000) AS new_row
FROM dbos_branch_diff($1, $2::int8::oid) d
WHERE NOT EXISTS (SELECT 1 FROM dbos_branch_tables($1) t WHERE t.table_oid = $2::int8::oid AND t.is_service)
   OR d.key IN (SELECT k.key FROM dbos_branch.tables($1) t,
                    dbos_branch.other_keys($1, CASE WHEN t.is_partial THEN t.table_name END, t.table_oid) k
                WHERE t.table_oid = $2::int8::oid)
ORDER BY key LIMIT 51 OFFSET $3
