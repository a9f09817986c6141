-- A file with more than 8 names keeps its link count and change time in one row.
--
-- Up to 8 names, all rows of a file have the same `links` and `changed_at`. Above 8, a link, an unlink
-- or a rename changes only the row of that name and the original, which is the row whose is_alias is
-- not true. The other rows then have some `links` above 8, and may have an earlier `changed_at`.
-- All rows change when the count crosses 8, so any row shows whether the original must be read.

-- Other files have no entry here. A query must repeat the predicate.
CREATE INDEX IF NOT EXISTS directory_originals ON directory (home, user_name, file_id)
    WHERE links > 8 AND kind <> 0 AND is_alias IS NOT TRUE;

-- The access rules may hide the original from a reader, who then gets the values of the name's own row.
CREATE OR REPLACE VIEW fs.files AS
SELECT user_name,
       CASE WHEN parent = '/' THEN '' ELSE parent END || '/' || name AS path,
       CASE WHEN kind = 0 THEN 'directory'
            ELSE CASE mode >> 12 WHEN 10 THEN 'symlink' WHEN 1 THEN 'fifo' WHEN 12 THEN 'socket'
                                 WHEN 2 THEN 'character device' WHEN 6 THEN 'block device'
                                 ELSE 'file' END END AS type,
       size,
       CASE WHEN is_alias THEN 0 ELSE fs.stored_bytes(size, blocks, block_size) END AS used_bytes,
       uid AS owner,
       gid AS group_id,
       coalesce(mode & 4095, CASE WHEN kind = 0 THEN 493 ELSE 420 END) AS mode,
       coalesce(CASE WHEN is_alias AND links > 8 THEN (
                    SELECT o.links FROM directory o
                    WHERE o.home = d.home AND o.user_name = d.user_name AND o.file_id = d.file_id
                      AND o.links > 8 AND o.kind <> 0 AND o.is_alias IS NOT TRUE LIMIT 1) END,
                links, 1) AS links,
       created_at,
       coalesce(accessed_at, created_at) AS accessed_at,
       modified_at,
       coalesce(CASE WHEN is_alias AND links > 8 THEN (
                    SELECT o.changed_at FROM directory o
                    WHERE o.home = d.home AND o.user_name = d.user_name AND o.file_id = d.file_id
                      AND o.links > 8 AND o.kind <> 0 AND o.is_alias IS NOT TRUE LIMIT 1) END,
                changed_at, modified_at) AS changed_at,
       file_id AS inode, home, parent, name
FROM directory d
WHERE NOT starts_with(parent, '~');
