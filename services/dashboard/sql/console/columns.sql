-- The columns of table $2 in schema $1.
SELECT column_name::text, udt_name::text AS type FROM information_schema.columns
WHERE table_schema::text = $1::text AND table_name::text = $2::text ORDER BY ordinal_position
