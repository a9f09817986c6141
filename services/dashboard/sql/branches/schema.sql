-- The objects that the branch $1 has created, changed or dropped.
SELECT object, action, left(array_to_string(differences, E'\n'), 4000) AS differences
FROM dbos_branch_schema_changes($1) LIMIT 1000
