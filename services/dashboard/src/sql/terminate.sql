-- Ends connection $1, if it is still the one that was opened at $2.
SELECT pg_terminate_backend(pid) FROM pg_stat_activity
WHERE pid = $1::int4 AND backend_start = $2::text::timestamptz
