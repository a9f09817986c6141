-- The 20 largest subdirectories of directory $2 of user $1, whose home is $3.
-- The name '' stands for the files in $2 itself.
SELECT split_part(substr(parent, length(rtrim($2, '/')) + 2), '/', 1) AS name,
       sum(files)::int8 AS files, sum(bytes)::int8 AS bytes
FROM (SELECT parent, count(*) AS files,
             sum(CASE WHEN is_alias THEN 0 WHEN blocks * block_size < size THEN blocks * block_size
                      ELSE size END) AS bytes
      FROM directory
      WHERE home = $3::int8 AND user_name = $1::text AND kind <> 0
        AND parent >= $2::text COLLATE "C" AND parent < (rtrim($2, '/') || '0') COLLATE "C"
      GROUP BY parent) d
WHERE parent = $2 OR starts_with(parent, rtrim($2, '/') || '/')
GROUP BY 1 ORDER BY bytes DESC, name LIMIT 20
