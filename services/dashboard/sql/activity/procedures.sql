-- The procedures by their number of calls since the nodes started, without the first $1.
-- Only those that contain $2, unless that is NULL.
SELECT database_name, procedure_name, calls, errors, total_ms, p50_ms, p99_ms, max_ms
FROM dbos.procedures
WHERE ($2::text IS NULL OR strpos(lower(concat_ws(' ', database_name, procedure_name)), lower($2)) > 0)
ORDER BY calls DESC, 1, 2 LIMIT 51 OFFSET $1::int8
