-- The present rows of some paths, in their order, each with the number of entries below it, whether
-- its directory exists, and whether the inode $5 has any name.
SELECT (SELECT to_jsonb(d)::text FROM public.directory d
        WHERE d.home = p.home AND d.user_name = p.user_name AND d.parent = p.parent AND d.name = p.name),
       (SELECT count(*) FROM public.directory d
        WHERE d.home = p.home AND d.user_name = p.user_name AND d.parent = p.path),
       p.parent = '/' OR EXISTS (SELECT 1 FROM public.directory d WHERE d.home = p.home
           AND d.user_name = p.user_name AND d.parent = p.up_parent AND d.name = p.up_name AND d.kind = 0),
       EXISTS (SELECT 1 FROM public.directory d
           WHERE d.home = p.home AND d.user_name = p.user_name AND d.file_id = p.inode)
FROM (SELECT x.*, fs.child_path(parent, name) AS path, fs.parent_path(parent) AS up_parent,
             split_part(parent, '/', -1) AS up_name
      FROM unnest($1::int8[], $2::text[], $3::text[], $4::text[], $5::int8[])
          WITH ORDINALITY AS x (home, user_name, parent, name, inode, n)) p
ORDER BY p.n
