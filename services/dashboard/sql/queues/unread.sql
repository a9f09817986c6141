-- The oldest messages that the subscription $1 has not yet taken from its topics, without the first $2.
-- Only those that contain $3, unless that is NULL.
SELECT c.topic, p.id, p.key, p.sent_at, p.size, p.payload
FROM mq.shards_of($1::text) AS part (name),
     LATERAL (SELECT * FROM mq.topic_cursor WHERE home = mq.home(part.name) AND shard = part.name) c,
     LATERAL (SELECT id, key, sent_at, length(payload) AS size, encode(substr(payload, 1, 1024), 'base64') AS payload
              FROM mq.publication WHERE home = c.home AND topic = c.topic AND id >= c.next_offset
                AND ($3::text IS NULL OR strpos(concat_ws(' ', topic, id, key, headers), $3) > 0
                     OR position(convert_to($3, 'UTF8') IN payload) > 0)
              ORDER BY id LIMIT $2::int8 + 51) p
ORDER BY p.sent_at, p.id LIMIT 51 OFFSET $2
