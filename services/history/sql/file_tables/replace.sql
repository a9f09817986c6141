UPDATE history.file_table SET user_name = $2, path = $3, description = $4, added_at = now()
WHERE name = $1
