-- The latency histogram of procedure $2 in database $1.
SELECT le_ms, calls FROM dbos.procedure_latencies
WHERE database_name = $1::text AND procedure_name = $2::text ORDER BY le_ms
