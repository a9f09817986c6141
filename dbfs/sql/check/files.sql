-- What the inodes $3 to $4 of a tree say about their blocks, and their bytes in the quota.
SELECT file_id, min(kind), min(size), min(block_size), min(blocks), min(version + coalesce(revision, 0)),
       min(fs.child_path(parent, name)),
       coalesce(sum(fs.stored_bytes(size, blocks, block_size)) FILTER (WHERE fs.is_charged(parent, is_alias)), 0)::int8
FROM directory WHERE home = $1 AND user_name = $2 AND file_id BETWEEN $3 AND $4 AND kind <> 0
GROUP BY file_id
