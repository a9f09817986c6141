-- The entry $4 of the directory $3, and the files below the path $5, which is '' for the root.
-- Names below $5 that start with a dot or an underscore are left out. '0' follows '/' in ASCII.
SELECT parent, name, kind, coalesce(mode >> 12 = 8, true) AS is_regular, size, version, block_size
FROM public.directory
WHERE home = $1 AND user_name = $2 AND parent = $3 AND name = $4
UNION ALL
SELECT parent, name, kind, coalesce(mode >> 12 = 8, true), size, version, block_size
FROM public.directory
WHERE home = $1 AND user_name = $2 AND parent >= $5::text AND parent < $5::text || '0'
  AND starts_with(parent || '/', $5::text || '/') AND kind <> 0
  AND substr(parent || '/' || name, length($5::text) + 1) !~ '/[._]'
  AND lower(right(name, length($6::text))) = lower($6::text)
ORDER BY 1, 2
LIMIT $7
