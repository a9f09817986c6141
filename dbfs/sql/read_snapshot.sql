-- The inode $3 and its blocks $4 to $5 on one snapshot. $6 and $7 are the keys of those blocks in a
-- parallel file. The rows of the inode have the block number -1.
SELECT (-1)::int8 AS block_no, NULL::bytea AS data, size, block_size FROM directory
WHERE home = $1 AND user_name = $2 AND file_id = $3
UNION ALL
SELECT block_no, data, NULL::int8, NULL::int4 FROM localized_file
WHERE home = $1 AND file_id = $3 AND block_no BETWEEN $4 AND $5
UNION ALL
SELECT block_no, data, NULL::int8, NULL::int4 FROM parallel_file
WHERE block_key BETWEEN $6 AND $7 AND file_id = $3
