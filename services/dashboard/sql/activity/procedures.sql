-- The procedures by their number of calls since the nodes started, without the first $1.
SELECT database_name, procedure_name, calls, errors, total_ms, p50_ms, p99_ms, max_ms
FROM dbos.procedures ORDER BY calls DESC, 1, 2 LIMIT 51 OFFSET $1::int8
