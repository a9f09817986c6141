-- The blocks of the regular file $3 in directory $2 of user $1, each with the file's size and its own offset.
-- A missing block is NULL. An empty file has one row, and so has one of more than $4 bytes.
SELECT f.size, n * f.block_size,
       CASE f.kind
           WHEN 1 THEN (SELECT data FROM localized_file b
                        WHERE b.home = f.home AND b.file_id = f.file_id AND b.block_no = n)
           ELSE (SELECT data FROM parallel_file b
                 WHERE b.block_key = dbfs_block_key(f.file_id, n) AND b.file_id = f.file_id
                   AND b.block_no = n) END
FROM directory f,
     generate_series(0, CASE WHEN f.size BETWEEN 1 AND $4::int8 THEN (f.size - 1) / f.block_size
                             ELSE 0 END) n
WHERE f.home = (SELECT home FROM fs_user WHERE user_name = $1::text)
  AND f.user_name = $1::text AND f.parent = $2::text AND f.name = $3::text AND f.kind <> 0
  AND coalesce(f.mode >> 12, 0) IN (0, 8)
