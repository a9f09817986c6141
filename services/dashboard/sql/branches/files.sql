-- The files that the branch $1 has changed, without the first $2.
-- Only those that contain $3, unless that is NULL.
SELECT user_name, path, action, type, old_path, old_size, new_size, old_mode, new_mode, old_uid, new_uid, old_gid,
       new_gid, content_changed, left(old_xattrs::text, 2000) AS old_xattrs, left(new_xattrs::text, 2000) AS new_xattrs
FROM dbos_branch.files($1)
WHERE ($3::text IS NULL OR strpos(lower(concat_ws(' ', path, old_path, action)), lower($3)) > 0)
LIMIT 51 OFFSET $2
