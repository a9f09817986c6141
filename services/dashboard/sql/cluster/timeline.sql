-- The events of node $1 and partition $2 in the last 15 minutes, by second. NULL selects all.
SELECT date_trunc('second', at) AS at, kind, count(*) AS events, min(detail) AS detail
FROM dbos.events
WHERE at <= now() AND at > now() - interval '15 minutes'
  AND ($1::int4 IS NULL OR node_id = $1) AND ($2::int4 IS NULL OR partition_id = $2)
GROUP BY 1, 2 ORDER BY 1, 2
