-- The files that the branch $1 has changed, without the first $2.
SELECT * FROM dbos_branch.files($1) LIMIT 51 OFFSET $2
