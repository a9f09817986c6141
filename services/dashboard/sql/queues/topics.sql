-- The topics, without the first $2. $1 selects one topic.
SELECT topic, messages, bytes, published, last_offset, subscriptions, retention_s FROM mq.topics
WHERE $1::text IS NULL OR topic = $1 ORDER BY topic LIMIT 51 OFFSET $2::int8
