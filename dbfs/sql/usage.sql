-- The entries below the directory $3 and their bytes. $4 is the directory's path with a final '/'.
-- A file with several names counts once.
SELECT coalesce(sum(names), 0)::int8, coalesce(sum(CASE WHEN shared IS NULL THEN total ELSE one END), 0)::int8
FROM (SELECT CASE WHEN links > 1 AND kind <> 0 THEN file_id END AS shared, count(*) AS names,
             sum(fs.stored_bytes(size, blocks, block_size)) AS total,
             max(fs.stored_bytes(size, blocks, block_size)) AS one
      FROM directory
      WHERE home = $1 AND user_name = $2 AND parent >= $3 COLLATE "C" AND parent < (left($4, -1) || '0') COLLATE "C"
        AND (parent = $3 OR starts_with(parent, $4))
      GROUP BY 1) g
