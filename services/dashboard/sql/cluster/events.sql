-- The newest events of node $1, partition $2 and kind $3, without the first $4. NULL selects all.
-- Only those that contain $5, unless that is NULL.
SELECT at, kind, node_id, partition_id, detail FROM dbos.events
WHERE at <= now() AND ($1::int4 IS NULL OR node_id = $1) AND ($2::int4 IS NULL OR partition_id = $2)
  AND ($3::text IS NULL OR kind = $3)
  AND ($5::text IS NULL OR strpos(lower(concat_ws(' ', kind, detail)), lower($5)) > 0)
ORDER BY at DESC LIMIT 51 OFFSET $4::int8
