SELECT s.*,
       (SELECT coalesce(sum(c.missed), 0)::int8 FROM mq.topic_cursor c
        WHERE c.home = 'sub' AND c.shard = s.queue) AS missed
FROM mq.subscriptions s
