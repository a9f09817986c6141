-- The dead letters of the queue or subscription $1, newest message first, without the first $2.
-- Only those that contain $3, unless that is NULL.
SELECT d.id, d.reason, d.key, d.deliveries, d.dead_at, d.size, d.payload
FROM mq.shards_of($1::text) AS own (name),
     LATERAL (SELECT id, reason, key, deliveries, sent_at, dead_at, length(payload) AS size,
                     encode(substr(payload, 1, 1024), 'base64') AS payload
              FROM mq.dead_letter WHERE home = mq.home(own.name) AND shard = own.name
                AND ($3::text IS NULL OR strpos(concat_ws(' ', id, key, reason, headers), $3) > 0
                     OR position(convert_to($3, 'UTF8') IN payload) > 0)
              ORDER BY id DESC LIMIT $2::int8 + 51) d
ORDER BY d.sent_at DESC, d.id DESC LIMIT 51 OFFSET $2
