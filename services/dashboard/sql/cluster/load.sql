-- The statements that each node answered in each second of the last five minutes.
SELECT at, node_id, statements, errors, p50_ms, p99_ms
FROM dbos.samples WHERE at <= now() AND at > now() - interval '5 minutes'
ORDER BY at, node_id
