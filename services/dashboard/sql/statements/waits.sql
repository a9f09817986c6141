-- Each statement that waits for a lock with each connection that blocks it, without the first $1.
-- Only those that contain $2, unless that is NULL.
WITH activity AS MATERIALIZED (SELECT * FROM pg_stat_activity),
     wait AS (SELECT pid, query_start, query, unnest(pg_blocking_pids(pid)) AS blocker
              FROM activity WHERE state = 'active' AND pid <> pg_backend_pid())
SELECT w.pid, w.query_start, w.query_start::text AS started, w.query, w.blocker,
       b.state AS blocker_state, b.backend_start::text AS blocker_connected,
       b.xact_start::text AS blocker_transaction, b.query AS blocker_query
FROM wait w LEFT JOIN activity b ON b.pid = w.blocker
WHERE ($2::text IS NULL OR strpos(lower(concat_ws(' ', w.pid, w.query, w.blocker, b.query)), lower($2)) > 0)
ORDER BY w.query_start, w.pid, w.blocker LIMIT 51 OFFSET $1::int8
