-- The topics, without the first $2. $1 selects one topic.
-- Only those that contain $3, unless that is NULL.
SELECT topic, messages, bytes, published, last_offset, subscriptions, retention_s FROM mq.topics
WHERE ($1::text IS NULL OR topic = $1)
  AND ($3::text IS NULL OR strpos(lower(topic), lower($3)) > 0)
ORDER BY topic LIMIT 51 OFFSET $2::int8
