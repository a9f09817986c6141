-- The columns of the tables and views whose name is in the JSON array $1.
SELECT DISTINCT quote_ident(column_name) AS name FROM information_schema.columns
WHERE table_name::text IN (SELECT jsonb_array_elements_text($1::text::jsonb)) ORDER BY 1 LIMIT 2000
