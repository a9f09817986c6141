-- The columns of table $2 in schema $1.
SELECT column_name::text, udt_name::text AS type,
       (SELECT col_description(a.attrelid, a.attnum) FROM pg_namespace n
        JOIN pg_class c ON c.relnamespace = n.oid JOIN pg_attribute a ON a.attrelid = c.oid
        WHERE n.nspname = table_schema AND c.relname = table_name AND a.attname = column_name) AS comment
FROM information_schema.columns
WHERE table_schema::text = $1::text AND table_name::text = $2::text ORDER BY ordinal_position
