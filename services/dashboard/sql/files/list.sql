-- The entries of directory $2 after the name $4. The user is $1, whose home is $3.
-- Only those that contain $5, unless that is NULL.
-- The page's names come from the table, because a sort of the view would read the whole directory.
SELECT entry.*
FROM (SELECT name FROM directory
      WHERE home = $3::int8 AND user_name = $1::text AND parent = $2::text AND name > $4::text
        AND ($5::text IS NULL OR strpos(lower(name), lower($5)) > 0)
      ORDER BY name LIMIT 51) page,
     LATERAL (SELECT name, path, type, size, mode, modified_at FROM fs.files
              WHERE home = $3 AND user_name = $1 AND parent = $2 AND name = page.name) entry
ORDER BY entry.name
