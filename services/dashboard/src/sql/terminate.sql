-- Ends connection $1, if it is still the one that was opened at $2, in the transaction that began at $3.
SELECT pg_terminate_backend(pid) FROM pg_stat_activity
WHERE pid = $1::int4 AND backend_start = $2::text::timestamptz AND xact_start IS NOT DISTINCT FROM $3::text::timestamptz
