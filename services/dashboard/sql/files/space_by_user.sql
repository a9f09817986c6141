-- The 50 users with the most stored bytes. Holes do not count, and a hard link counts once.
SELECT user_name, count(*) AS files,
       sum(CASE WHEN is_alias THEN 0 WHEN blocks * block_size < size THEN blocks * block_size
                ELSE size END)::int8 AS bytes
FROM directory WHERE kind <> 0 AND parent < '~' COLLATE "C"
GROUP BY user_name ORDER BY bytes DESC, user_name LIMIT 50
