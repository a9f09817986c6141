-- The oldest messages of the queue or subscription $1, without the first $2.
-- Only those that contain $3, unless that is NULL.
SELECT m.id, m.state, m.key, m.deliveries, m.sent_at, m.size, m.payload
FROM mq.shards_of($1::text) AS own (name),
     LATERAL ((SELECT id, state, key, deliveries, sent_at, length(payload) AS size,
                      encode(substr(payload, 1, 1024), 'base64') AS payload
               FROM mq.messages WHERE home = mq.home(own.name) AND shard = own.name
                 AND ($3::text IS NULL OR strpos(concat_ws(' ', id, state, key, headers), $3) > 0
                     OR position(convert_to($3, 'UTF8') IN payload) > 0)
               ORDER BY id LIMIT $2::int8 + 51)
              UNION ALL
              SELECT id, state, key, deliveries, sent_at, length(payload), encode(substr(payload, 1, 1024), 'base64')
              FROM mq.packed_after(mq.home(own.name), own.name, 0,
                                   CASE WHEN $3 IS NULL THEN $2::int8 + 51 ELSE 9223372036854775807 END)
              WHERE ($3::text IS NULL OR strpos(concat_ws(' ', id, state, key, headers), $3) > 0
                     OR position(convert_to($3, 'UTF8') IN payload) > 0)) m
ORDER BY m.sent_at, m.id LIMIT 51 OFFSET $2
