-- The users of the file system after the name $1, with their quotas.
-- Only those that contain $2, unless that is NULL.
SELECT u.user_name, u.home, q.limit_bytes
FROM fs_user u LEFT JOIN fs.quota q ON q.home = u.home AND q.user_name = u.user_name
WHERE u.user_name > $1::text
  AND ($2::text IS NULL OR strpos(lower(u.user_name), lower($2)) > 0)
ORDER BY u.user_name LIMIT 51
