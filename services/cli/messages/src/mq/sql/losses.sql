SELECT (SELECT coalesce(sum(missed), 0)::int8 FROM mq.topic_cursor WHERE home = $1 AND shard = $2),
       (SELECT coalesce(sum(dead), 0)::int8 FROM mq.shard WHERE home = $1 AND shard = $2)
