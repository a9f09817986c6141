-- Cancels the statement of connection $1, if it is still the one that started at $2.
SELECT pg_cancel_backend(pid) FROM pg_stat_activity
WHERE pid = $1::int4 AND state = 'active' AND query_start = $2::text::timestamptz
