-- What needs attention, oldest first, without the first $1.
SELECT kind, subject, node_id, since, cause, fix FROM dbos.problems
ORDER BY since, kind, subject, node_id LIMIT 51 OFFSET $1::int8
