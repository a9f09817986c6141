-- The violations among the inodes $3 to $4 of the tree with the home $1 and the user $2.
WITH entry AS (
    SELECT * FROM directory WHERE home = $1 AND user_name = $2 AND file_id BETWEEN $3 AND $4
), inode AS (
    SELECT file_id, min(kind) AS kind, min(coalesce(xattrs, 0)) AS xattrs,
           -- Above 8 names, only the original has the count.
           coalesce(CASE WHEN min(links) > 8 THEN min(links) FILTER (WHERE is_alias IS NOT TRUE) END,
                    min(coalesce(links, 1))) AS links,
           min(fs.child_path(parent, name)) AS path,
           count(*) FILTER (WHERE parent <> '~') AS names, count(*) FILTER (WHERE is_alias IS NOT TRUE) AS originals,
           min(size) <> max(size) OR min(version) <> max(version) OR min(kind) <> max(kind) OR min(mode) <> max(mode)
               OR (min(links) <> max(links) AND min(links) <= 8) AS differs
    FROM entry GROUP BY file_id
), folder AS (
    SELECT DISTINCT parent AS path, fs.parent_path(parent) AS up_parent, split_part(parent, '/', -1) AS up_name
    FROM entry WHERE starts_with(parent, '/') AND parent <> '/'
), counted AS (
    SELECT path, links FROM inode WHERE kind = 0 AND links <> 1 AND starts_with(path, '/')
), attributes AS (
    SELECT inode, count(*) AS entries FROM fs.xattr
    WHERE home = $1 AND user_name = $2 AND inode BETWEEN $3 AND $4 AND inode <> -1 GROUP BY inode
)
SELECT path, 'the hard links of the file differ' AS problem FROM inode WHERE differs OR originals <> 1
UNION ALL
SELECT path, 'the kind is unknown' FROM inode WHERE kind NOT IN (0, 1, 2)
UNION ALL
SELECT path, format('the link count is %s, but the file has %s names', links, names)
FROM inode WHERE kind <> 0 AND links <> names
UNION ALL
SELECT path, 'the user does not exist, or has another home'
FROM inode WHERE NOT EXISTS (SELECT 1 FROM fs_user u WHERE u.user_name = $2 AND u.home = $1)
UNION ALL
SELECT f.path, 'the directory has entries, but does not exist' FROM folder f
WHERE (SELECT d.kind FROM directory d
       WHERE d.home = $1 AND d.user_name = $2 AND d.parent = f.up_parent AND d.name = f.up_name) IS DISTINCT FROM 0
UNION ALL
SELECT c.path, 'the link count does not match the subdirectories' FROM counted c
WHERE c.links <> 2 + (SELECT count(*) FROM directory d
                      WHERE d.home = $1 AND d.user_name = $2 AND d.parent = c.path AND d.kind = 0)
UNION ALL
SELECT coalesce(i.path, 'inode ' || a.inode), 'extended attributes are not counted by their inode'
FROM attributes a LEFT JOIN inode i ON i.file_id = a.inode WHERE i.xattrs IS DISTINCT FROM a.entries
