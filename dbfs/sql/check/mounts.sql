-- The locks and handles that belong to no mount.
SELECT l.user_name, l.inode
FROM (SELECT user_name, inode, mount_id FROM fs.file_lock UNION SELECT user_name, inode, mount_id FROM fs.handle) l
LEFT JOIN fs.mount m ON m.user_name = l.user_name AND m.mount_id = l.mount_id WHERE m.mount_id IS NULL
LIMIT 1000
