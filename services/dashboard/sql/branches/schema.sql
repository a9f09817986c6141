-- The objects that the branch $1 has created, changed or dropped, without the first $2.
-- Only those that contain $3, unless that is NULL.
SELECT object, action, array_to_string(differences, E'\n') AS differences FROM dbos_branch_schema_changes($1)
WHERE ($3::text IS NULL OR strpos(lower(object), lower($3)) > 0)
LIMIT 51 OFFSET $2
