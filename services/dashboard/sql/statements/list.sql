-- The statements that contain $1, in the order $2, without the first $3. Those that name an
-- object of the system or of its services come last.
SELECT queryid::text AS queryid, user_name, database_name, query, calls, errors, total_ms, p50_ms,
       p99_ms, max_ms,
       query ~* ('\m(sched|mq|fs|provenance|governance|dbos|information_schema)\.'
                 || '|\m(pg|dbos|sched|fs)_[a-z]|\m(p_key|service_migration)\M'
                 || '|^\s*(SET|RESET|SHOW|BEGIN|COMMIT|ROLLBACK|AWAIT)\M') AS is_system
FROM dbos.statement_statistics
WHERE $1::text IS NULL OR strpos(lower(query), lower($1)) > 0
ORDER BY is_system,
         CASE $2::text WHEN 'calls' THEN calls::float8 WHEN 'errors' THEN errors::float8
                       WHEN 'p99' THEN p99_ms ELSE total_ms END DESC, 1, 2, 3
LIMIT 51 OFFSET $3::int8
