-- The connections to node $1, without the first $2.
-- Only those that contain $3, unless that is NULL.
SELECT session_id, client, state, statements FROM dbos.sessions WHERE node_id = $1::int4
  AND ($3::text IS NULL OR strpos(lower(concat_ws(' ', session_id, client, state)), lower($3)) > 0)
ORDER BY statements DESC, session_id LIMIT 51 OFFSET $2::int8
