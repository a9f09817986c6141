-- The subscriptions to topic $1, or to all if NULL, without the first $2.
-- The lag counts the messages that are neither acknowledged nor dead.
-- Only those that contain $3, unless that is NULL.
SELECT subscription, pattern, durable, lag, leased, dead, acked, oldest_age_s FROM mq.subscriptions
WHERE ($1::text IS NULL
       OR queue IN (SELECT shard FROM mq.topic_cursor WHERE home = 'sub' AND topic = $1))
  AND ($3::text IS NULL OR strpos(lower(concat_ws(' ', subscription, pattern)), lower($3)) > 0)
ORDER BY subscription LIMIT 51 OFFSET $2::int8
