-- The conflicts of the branch $1, without the first $2. Only those that contain $3, unless that is NULL.
-- The columns of a file are its attributes.
SELECT database_name, table_name, left(key::text, 2000) AS key, user_name, path, reason,
       dbos_branch.compare(ARRAY(
           SELECT CASE WHEN path IS NULL OR r IS NULL THEN r ELSE jsonb_build_object(
                      'bytes', r -> 'size', 'is directory', r ->> 'kind' = '0', 'modified', r -> 'modified_at',
                      'owner', r -> 'uid', 'group', r -> 'gid', 'mode', concat(m >> 9, (m >> 6) & 7, (m >> 3) & 7, m & 7)) END
           FROM unnest(ARRAY[base_row, branch_row, trunk_row]) WITH ORDINALITY AS side (r, number),
                LATERAL (SELECT CASE WHEN path IS NOT NULL THEN dbos_branch.mode(r) END AS m) bits
           ORDER BY number))::text AS columns
FROM (SELECT * FROM dbos_branch.conflicts($1)
      WHERE ($3::text IS NULL OR strpos(lower(concat_ws(' ', table_name, key, path)), lower($3)) > 0)
      ORDER BY path, database_name, table_name, key LIMIT 51 OFFSET $2) c
