-- The statement with the fingerprint $1, as role $2 runs it in database $3.
SELECT query, plan, calls, errors, total_ms, p50_ms, p99_ms, max_ms FROM dbos.statement_statistics
WHERE queryid = $1::int8 AND user_name = $2::text AND database_name = $3::text
