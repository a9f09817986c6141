-- What waits for the merge of the branch $1, without the first $2.
SELECT action, target, length(payload) AS size, encode(substr(payload, 1, 1024), 'base64') AS payload,
       left(command::text, 2000) AS command
FROM dbos_branch.effects($1) LIMIT 51 OFFSET $2
