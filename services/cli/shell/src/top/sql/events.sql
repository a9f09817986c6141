SELECT at, node_id, kind, partition_id, detail
FROM dbos.events
ORDER BY at DESC
LIMIT 20
