-- The first 64 KiB of the file $4 in directory $2. The user is $1, whose home is $3.
-- A missing block reads as zeros.
SELECT n * f.block_size AS first_byte,
       encode(substr(CASE f.kind
           WHEN 1 THEN (SELECT data FROM localized_file b
                        WHERE b.home = $3 AND b.file_id = f.file_id AND b.block_no = n)
           ELSE (SELECT data FROM parallel_file b
                 WHERE b.block_key = dbfs_block_key(f.file_id, n) AND b.file_id = f.file_id
                   AND b.block_no = n) END, 1, 65536), 'base64') AS data,
       least(f.size, 65536, 1024 * f.block_size::int8) AS shown_bytes, f.size
FROM directory f, generate_series(0, least((least(f.size, 65536) - 1) / f.block_size, 1023)) n
WHERE f.home = $3::int8 AND f.user_name = $1::text AND f.parent = $2::text AND f.name = $4::text
  AND f.kind <> 0 AND f.size > 0
ORDER BY n
