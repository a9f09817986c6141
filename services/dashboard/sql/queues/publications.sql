-- The newest messages of topic $1 with an offset below $2.
SELECT p.id, p.key, p.sent_at, p.size, p.payload
FROM mq.homes_of($1::text) AS own (name),
     LATERAL (SELECT id, key, sent_at, length(payload) AS size, encode(substr(payload, 1, 1024), 'base64') AS payload
              FROM mq.publication WHERE home = own.name AND topic = $1::text AND id < $2::int8
              ORDER BY id DESC LIMIT 51) p
ORDER BY p.id DESC LIMIT 51
