-- The changed inputs of the review $1, without the first $2.
-- Only those that contain $3, unless that is NULL.
SELECT table_name, left(key::text, 2000) AS key, user_name, path, reason
FROM dbos_branch.changed_inputs($1)
WHERE ($3::text IS NULL OR strpos(lower(concat_ws(' ', table_name, key, path)), lower($3)) > 0)
LIMIT 51 OFFSET $2
