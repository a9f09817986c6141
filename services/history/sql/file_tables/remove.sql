DELETE FROM history.file_table WHERE name = $1
