-- The changes of the branch $1 in the table $2, without the first $3.
-- Only those that contain $4, unless that is NULL.
SELECT action, left(key::text, 2000) AS key, dbos_branch.compare(ARRAY[old_row, new_row])::text AS columns
FROM (SELECT * FROM dbos_branch_diff($1, $2::int8::oid) d
      WHERE (NOT EXISTS (SELECT 1 FROM dbos_branch_tables($1) t WHERE t.table_oid = $2::int8::oid AND t.is_service)
             OR d.key IN (SELECT k.key FROM dbos_branch.tables($1) t,
                              dbos_branch.other_keys($1, CASE WHEN t.is_partial THEN t.table_name END, t.table_oid) k
                          WHERE t.table_oid = $2::int8::oid))
        AND ($4::text IS NULL OR strpos(lower(concat_ws(' ', action, old_row, new_row)), lower($4)) > 0)
      ORDER BY key LIMIT 51 OFFSET $3) c
