-- The violations of the file system's invariants, of all users, on one snapshot.
WITH inode AS (
    SELECT home, user_name, file_id, min(kind) AS kind, min(size) AS size, min(block_size) AS block_size,
           min(blocks) AS blocks, min(coalesce(links, 1)) AS links, min(coalesce(xattrs, 0)) AS xattrs,
           min(fs.child_path(parent, name)) AS path,
           count(*) FILTER (WHERE parent <> '~') AS names, count(*) FILTER (WHERE is_alias IS NOT TRUE) AS originals,
           min(size) <> max(size) OR min(version) <> max(version) OR min(kind) <> max(kind) OR min(mode) <> max(mode)
               OR min(links) <> max(links) AS differs
    FROM directory GROUP BY home, user_name, file_id
), stored AS (
    SELECT 1 AS kind, file_id, count(*) AS blocks, max(block_no) AS last FROM localized_file GROUP BY home, file_id
    UNION ALL
    SELECT 2, file_id, count(*), max(block_no) FROM parallel_file GROUP BY file_id
), folder AS (
    SELECT home, user_name, parent AS path, count(*) FILTER (WHERE kind = 0) AS subdirectories
    FROM directory WHERE starts_with(parent, '/') GROUP BY home, user_name, parent
), attributes AS (
    SELECT home, user_name, inode, count(*) AS entries FROM fs.xattr WHERE inode <> -1 GROUP BY home, user_name, inode
), used AS (
    SELECT user_name, sum(used_bytes) AS bytes FROM fs.files GROUP BY user_name
)
SELECT user_name, path, 'the hard links of the file differ' AS problem FROM inode WHERE differs OR originals <> 1
UNION ALL
SELECT user_name, path, 'the kind is unknown' FROM inode WHERE kind NOT IN (0, 1, 2)
UNION ALL
SELECT user_name, path, format('the link count is %s, but the file has %s names', links, names)
FROM inode WHERE kind <> 0 AND links <> names
UNION ALL
SELECT i.user_name, i.path, 'the user does not exist, or has another home'
FROM inode i LEFT JOIN fs_user u ON u.user_name = i.user_name WHERE u.home IS DISTINCT FROM i.home
UNION ALL
SELECT f.user_name, f.path, 'the directory has entries, but does not exist'
FROM folder f LEFT JOIN inode i ON i.home = f.home AND i.user_name = f.user_name AND i.path = f.path AND i.kind = 0
WHERE f.path <> '/' AND i.path IS NULL
UNION ALL
SELECT i.user_name, i.path, 'the link count does not match the subdirectories'
FROM inode i LEFT JOIN folder f ON i.home = f.home AND i.user_name = f.user_name AND i.path = f.path
WHERE i.kind = 0 AND i.links <> 1 AND starts_with(i.path, '/') AND i.links <> 2 + coalesce(f.subdirectories, 0)
UNION ALL
SELECT coalesce(i.user_name, ''), coalesce(i.path, 'inode ' || s.file_id),
       CASE WHEN i.path IS NULL THEN 'blocks belong to no file' ELSE 'a block lies beyond the end of the file' END
FROM stored s LEFT JOIN inode i ON i.file_id = s.file_id AND i.kind = s.kind
WHERE i.path IS NULL OR s.last * i.block_size >= i.size
UNION ALL
SELECT i.user_name, i.path, format('%s blocks are counted, but %s are stored', i.blocks, coalesce(s.blocks, 0))
FROM inode i LEFT JOIN stored s ON i.file_id = s.file_id AND i.kind = s.kind WHERE i.blocks <> coalesce(s.blocks, 0)
UNION ALL
SELECT a.user_name, coalesce(i.path, 'inode ' || a.inode), 'extended attributes are not counted by their inode'
FROM attributes a LEFT JOIN inode i ON i.home = a.home AND i.user_name = a.user_name AND i.file_id = a.inode
WHERE i.xattrs IS DISTINCT FROM a.entries
UNION ALL
SELECT q.user_name, '/', format('the quota counts %s bytes, but %s are in use', q.used_bytes, coalesce(u.bytes, 0))
FROM fs.quota q LEFT JOIN used u ON u.user_name = q.user_name WHERE q.used_bytes <> coalesce(u.bytes, 0)
UNION ALL
SELECT l.user_name, 'inode ' || l.inode, 'a lock or a handle belongs to no mount'
FROM (SELECT user_name, inode, mount_id FROM fs.file_lock UNION SELECT user_name, inode, mount_id FROM fs.handle) l
LEFT JOIN fs.mount m ON m.user_name = l.user_name AND m.mount_id = l.mount_id WHERE m.mount_id IS NULL
ORDER BY 1, 2, 3
LIMIT 1000
