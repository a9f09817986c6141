SELECT owner, user_name, path, description FROM history.file_table WHERE name = $1
