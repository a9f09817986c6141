-- Each statement that waits for a lock with each connection that blocks it, without the first $1.
WITH activity AS MATERIALIZED (SELECT * FROM pg_stat_activity),
     wait AS (SELECT pid, query_start, query, unnest(pg_blocking_pids(pid)) AS blocker
              FROM activity WHERE state = 'active' AND pid <> pg_backend_pid())
SELECT w.pid, w.query_start, w.query_start::text AS started, w.query, w.blocker,
       b.state AS blocker_state, b.backend_start::text AS blocker_connected,
       b.query AS blocker_query
FROM wait w LEFT JOIN activity b ON b.pid = w.blocker
ORDER BY w.query_start, w.pid, w.blocker LIMIT 51 OFFSET $1::int8
