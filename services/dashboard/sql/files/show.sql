-- The entry $4 of directory $2. The user is $1, whose home is $3.
SELECT type, size, used_bytes, mode, owner, group_id, links, inode, created_at, modified_at
FROM fs.files
WHERE home = $3::int8 AND user_name = $1::text AND parent = $2::text AND name = $4::text
