-- The changes of the branch $1 in the table $2, without the first $3.
SELECT action, left(old_row::text, 2000) AS old_row, left(new_row::text, 2000) AS new_row
FROM dbos_branch_diff($1, $2::int8::oid) ORDER BY key LIMIT 51 OFFSET $3
