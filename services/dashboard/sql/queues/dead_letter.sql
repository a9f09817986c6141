-- The dead letter $2 of the queue or subscription $1.
SELECT d.* FROM mq.shards_of($1::text) AS part (name),
     LATERAL (SELECT reason, key, topic, deliveries, sent_at, dead_at, headers::text AS headers,
                     length(payload) AS size, encode(payload, 'base64') AS payload
              FROM mq.dead_letter WHERE home = mq.home(part.name) AND shard = part.name AND id = $2::int8) d
