-- What needs attention, oldest first, without the first $1.
-- Only those that contain $2, unless that is NULL.
SELECT kind, subject, node_id, since, cause, fix FROM dbos.problems
WHERE ($2::text IS NULL OR strpos(lower(concat_ws(' ', kind, subject, cause)), lower($2)) > 0)
ORDER BY since, kind, subject, node_id LIMIT 51 OFFSET $1::int8
