-- The estimated size of each table in partition $1, or in all if NULL, without the first $2.
-- Only those that contain $3, unless that is NULL.
SELECT database_name, table_schema, table_name, sum(bytes)::int8 AS bytes
FROM dbos.table_sizes WHERE ($1::int4 IS NULL OR partition_id = $1)
  AND ($3::text IS NULL OR strpos(lower(concat_ws(' ', database_name, table_schema || '.' || table_name)), lower($3)) > 0)
GROUP BY 1, 2, 3 ORDER BY 4 DESC, 1, 2, 3 LIMIT 51 OFFSET $2::int8
