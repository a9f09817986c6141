-- The changed inputs of the review $1, without the first $2.
SELECT table_name, left(key::text, 2000) AS key, user_name, path, reason
FROM dbos_branch.changed_inputs($1) LIMIT 51 OFFSET $2
