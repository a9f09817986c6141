-- Sends the dead letters of queue $1 again, if it still has $2 of them.
SELECT mq.redrive($1::text)
WHERE $2::int8 = (SELECT sum(s.dead)::int8 FROM mq.shards_of($1) AS part (name),
                  LATERAL (SELECT dead FROM mq.shards WHERE home = mq.home(part.name) AND shard = part.name) s)
