-- The dead letters of the queue or subscription $1, newest message first, without the first $2.
SELECT d.id, d.reason, d.key, d.deliveries, d.dead_at, d.size, d.payload
FROM mq.shards_of($1::text) AS own (name),
     LATERAL (SELECT id, reason, key, deliveries, sent_at, dead_at, length(payload) AS size,
                     encode(substr(payload, 1, 1024), 'base64') AS payload
              FROM mq.dead_letter WHERE home = mq.home(own.name) AND shard = own.name
              ORDER BY id DESC LIMIT $2::int8 + 51) d
ORDER BY d.sent_at DESC, d.id DESC LIMIT 51 OFFSET $2
