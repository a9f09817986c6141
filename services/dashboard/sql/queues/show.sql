-- The shards of the queue or subscription $1, with their messages by state.
-- A subscription's lag is that of all shards, and includes the messages that are still in its topics.
SELECT s.shard, s.depth, s.ready, s.leased, s.delayed, s.blocked, s.dead, s.sent, s.acked,
       s.redeliveries, s.oldest_at, s.lease_s, s.max_deliveries, s.pattern,
       CASE WHEN starts_with($1, 'sub:') THEN (SELECT lag FROM mq.subscriptions WHERE queue = $1) END AS lag
FROM mq.shards_of($1::text) AS own (name),
     LATERAL (SELECT * FROM mq.shards WHERE home = mq.home(own.name) AND shard = own.name) s
