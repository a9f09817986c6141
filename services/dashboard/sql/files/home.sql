-- The partition key of the files of user $1, and whether the access rules bind the caller.
SELECT home, row_security_active('directory') AS is_restricted FROM fs_user WHERE user_name = $1::text
