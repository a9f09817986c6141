SELECT name, owner, user_name, path, coalesce(description ->> 'format', '')
FROM history.file_table ORDER BY name
