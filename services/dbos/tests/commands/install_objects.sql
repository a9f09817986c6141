-- Each relation and function outside PostgreSQL's schemas, with what lacks a comment.
SELECT regexp_replace(name, '^public\.', '') AS object, coalesce(lack, 'nothing') AS lack
FROM (SELECT n.nspname || '.' || c.relname AS name,
             CASE WHEN obj_description(c.oid, 'pg_class') IS NULL THEN 'the relation'
                  ELSE (SELECT string_agg(a.attname::text, ' ') FROM pg_attribute a
                        WHERE a.attrelid = c.oid AND a.attnum > 0 AND NOT a.attisdropped
                          AND NOT EXISTS (SELECT FROM pg_description d
                                          WHERE d.objoid = c.oid AND d.objsubid = a.attnum)) END AS lack
      FROM pg_class c JOIN pg_namespace n ON n.oid = c.relnamespace WHERE c.relkind IN ('r', 'v')
      UNION ALL
      SELECT n.nspname || '.' || p.proname,
             CASE WHEN obj_description(p.oid, 'pg_proc') IS NULL THEN 'the function' END
      FROM pg_proc p JOIN pg_namespace n ON n.oid = p.pronamespace) objects
-- The manual names the last table only as a marker that an administrator may drop.
WHERE name !~ '^(pg_catalog|information_schema)\.' AND name <> 'provenance.default_capture'
