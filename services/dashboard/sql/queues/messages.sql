-- The oldest messages of the queue or subscription $1, without the first $2.
SELECT m.id, m.state, m.key, m.deliveries, m.sent_at, m.size, m.payload
FROM mq.shards_of($1::text) AS own (name),
     LATERAL ((SELECT id, state, key, deliveries, sent_at, length(payload) AS size,
                      encode(substr(payload, 1, 1024), 'base64') AS payload
               FROM mq.messages WHERE home = mq.home(own.name) AND shard = own.name
               ORDER BY id LIMIT $2::int8 + 51)
              UNION ALL
              SELECT id, state, key, deliveries, sent_at, length(payload), encode(substr(payload, 1, 1024), 'base64')
              FROM mq.packed_after(mq.home(own.name), own.name, 0, $2::int8 + 51)) m
ORDER BY m.sent_at, m.id LIMIT 51 OFFSET $2
