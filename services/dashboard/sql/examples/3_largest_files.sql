-- Which files are the largest?
SELECT path, size, user_name, modified_at FROM fs.files
WHERE type = 'file' ORDER BY size DESC LIMIT 20
