SELECT s.*,
       (SELECT coalesce(sum(c.missed), 0)::int8
        FROM mq.shards_of(s.queue) AS own (name),
             LATERAL (SELECT missed FROM mq.topic_cursor WHERE home = mq.home(own.name) AND shard = own.name) c) AS missed
FROM mq.subscriptions s
