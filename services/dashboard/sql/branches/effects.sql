-- What waits for the merge of the branch $1, without the first $2.
-- Only those that contain $3, unless that is NULL.
SELECT action, target, length(payload) AS size, encode(substr(payload, 1, 1024), 'base64') AS payload,
       left(command::text, 2000) AS command
FROM dbos_branch.effects($1)
WHERE ($3::text IS NULL OR strpos(lower(concat_ws(' ', action, target, command)), lower($3)) > 0)
LIMIT 51 OFFSET $2
