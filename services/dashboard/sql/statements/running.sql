-- The running statements and open transactions, oldest first, without the first $1.
-- Only those that contain $2, unless that is NULL.
SELECT pid, usename::text AS user_name, application_name, state, query_start,
       query_start::text AS started, backend_start::text AS connected, xact_start::text AS transaction, query
FROM pg_stat_activity WHERE state <> 'idle' AND pid <> pg_backend_pid()
  AND (application_name <> 'dbos-dashboard' OR query_start < now() - interval '1 second')
  AND ($2::text IS NULL OR strpos(lower(concat_ws(' ', pid, usename, application_name, state, query)), lower($2)) > 0)
ORDER BY query_start, pid LIMIT 51 OFFSET $1::int8
