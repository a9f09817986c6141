-- The conflicts of the branch $1, without the first $2.
SELECT table_name, left(key::text, 2000) AS key, user_name, path, reason, left(base_row::text, 2000) AS base_row,
       left(branch_row::text, 2000) AS branch_row, left(trunk_row::text, 2000) AS trunk_row
FROM dbos_branch.conflicts($1) LIMIT 51 OFFSET $2
