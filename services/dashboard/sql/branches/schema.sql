-- The objects that the branch $1 has created, changed or dropped.
SELECT object FROM dbos_branch_schema_changes($1) LIMIT 50
