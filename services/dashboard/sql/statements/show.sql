-- The statement with the fingerprint $1, as role $2 runs it in database $3.
SELECT query, plan, calls, errors, total_ms, p50_ms, p99_ms, max_ms FROM dbos.statement_statistics
WHERE queryid = $1::int8 AND user_name IS NOT DISTINCT FROM $2::text
  AND database_name IS NOT DISTINCT FROM $3::text
