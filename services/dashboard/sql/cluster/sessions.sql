-- The connections to node $1, without the first $2.
SELECT session_id, client, state, statements FROM dbos.sessions WHERE node_id = $1::int4
ORDER BY statements DESC, session_id LIMIT 51 OFFSET $2::int8
