-- The conflicts of the branch $1, without the first $2. Only those that contain $3, unless that is NULL.
SELECT table_name, left(key::text, 2000) AS key, user_name, path, reason,
       CASE WHEN path IS NULL THEN dbos_branch.compare(ARRAY[base_row, branch_row, trunk_row])::text END AS columns
FROM (SELECT * FROM dbos_branch.conflicts($1)
      WHERE ($3::text IS NULL OR strpos(lower(concat_ws(' ', table_name, key, path)), lower($3)) > 0)
      ORDER BY path, table_name, key LIMIT 51 OFFSET $2) c
