-- The partition key of the files of user $1.
SELECT home FROM fs_user WHERE user_name = $1::text
