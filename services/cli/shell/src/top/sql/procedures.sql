SELECT database_name, procedure_name, calls, errors, total_ms, p50_ms, p99_ms, max_ms
FROM dbos.procedures
ORDER BY calls DESC, procedure_name
LIMIT 1000
