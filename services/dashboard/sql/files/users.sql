-- The users of the file system after the name $1, with their quotas.
SELECT u.user_name, u.home, q.limit_bytes
FROM fs_user u LEFT JOIN fs.quota q ON q.home = u.home AND q.user_name = u.user_name
WHERE u.user_name > $1::text ORDER BY u.user_name LIMIT 51
