-- The names of the files that exist: all, or those whose identity or name is in $1.
SELECT 'inode:' || f.inode, f.user_name, f.parent, f.name, f.is_alias IS TRUE, NULL::timestamptz, NULL::timestamptz, 0::int8
FROM provenance.live_files() f
WHERE $1::text[] IS NULL OR 'inode:' || f.inode IN (SELECT unnest($1::text[]))
   OR provenance.file_node(f.user_name, f.parent, f.name) IN (SELECT unnest($1::text[]))
