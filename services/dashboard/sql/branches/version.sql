-- A text that changes with each change of the branch $1.
SELECT * FROM dbos_branch_version($1) AS v (version)
