-- The services of pool $1, without the first $3. $2 selects one service.
SELECT name, state, replicas, healthy, version, command::text AS command
FROM sched.services($1::int4) WHERE $2::text IS NULL OR name = $2
ORDER BY name LIMIT 51 OFFSET $3::int8
