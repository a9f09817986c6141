-- Which procedures are the slowest?
-- This needs the present.
SELECT procedure_name, p99_ms, p50_ms, calls FROM dbos.procedures
WHERE p99_ms IS NOT NULL ORDER BY p99_ms DESC LIMIT 20
