-- All columns in the schema $1.
SELECT table_name::text || '.' || column_name::text FROM information_schema.columns
WHERE table_schema::text = $1
