-- The services of pool $1, without the first $3. $2 selects one service.
-- Only those that contain $4, unless that is NULL.
SELECT s.name, s.state, s.replicas, s.healthy, s.version, s.command::text AS command, x.scale_error,
       x.placement_error, x.reverted_from
FROM sched.services($1::int4) s LEFT JOIN sched.service x ON x.pool = $1 AND x.name = s.name
WHERE ($2::text IS NULL OR s.name = $2)
  AND ($4::text IS NULL OR strpos(lower(concat_ws(' ', s.name, s.state, s.command)), lower($4)) > 0)
ORDER BY s.name LIMIT 51 OFFSET $3::int8
