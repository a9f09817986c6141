-- The bytes that a tree's quota counts and the bytes in use, on one snapshot. No row if the quota
-- counts $3, the sum that the caller has found in steps.
SELECT q.used_bytes,
       (SELECT coalesce(sum(fs.stored_bytes(size, blocks, block_size)), 0)::int8 FROM directory
        WHERE home = $1 AND user_name = $2 AND fs.is_charged(parent, is_alias))
FROM fs.quota q WHERE q.home = $1 AND q.user_name = $2 AND q.used_bytes <> $3
