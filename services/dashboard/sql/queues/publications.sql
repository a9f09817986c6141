-- The newest messages of topic $1 with an offset below $2.
-- Only those that contain $3, unless that is NULL.
SELECT p.id, p.key, p.sent_at, p.size, p.payload
FROM mq.homes_of($1::text) AS own (name),
     LATERAL (SELECT id, key, sent_at, length(payload) AS size, encode(substr(payload, 1, 1024), 'base64') AS payload
              FROM mq.publication WHERE home = own.name AND topic = $1::text AND id < $2::int8
                AND ($3::text IS NULL OR strpos(concat_ws(' ', id, key, headers), $3) > 0
                     OR position(convert_to($3, 'UTF8') IN payload) > 0)
              ORDER BY id DESC LIMIT 51) p
ORDER BY p.id DESC LIMIT 51
