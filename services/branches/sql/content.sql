-- The size and the blocks of the file $3 in the directory $2 of the user $1. A missing block is NULL.
SELECT f.size, n * f.block_size, CASE f.kind
           WHEN 1 THEN (SELECT data FROM localized_file b
                        WHERE b.home = f.home AND b.file_id = f.file_id AND b.block_no = n)
           ELSE (SELECT data FROM parallel_file b WHERE b.block_key = dbfs_block_key(f.file_id, n)
                 AND b.file_id = f.file_id AND b.block_no = n) END
FROM (SELECT * FROM directory d WHERE d.home = (SELECT home FROM fs_user WHERE user_name = $1)
      AND d.user_name = $1 AND d.parent = $2 AND d.name = $3 AND d.kind <> 0) f,
     generate_series(0, CASE WHEN f.size <= $4 THEN (f.size - 1) / f.block_size ELSE 0 END) n
