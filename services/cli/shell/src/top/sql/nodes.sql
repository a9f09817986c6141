SELECT n.node_id, n.sql_address, n.alive, n.memory_bytes,
       CASE WHEN n.alive THEN s.statements_per_s END AS statements_per_s,
       CASE WHEN n.alive THEN s.p50_ms END AS p50_ms,
       CASE WHEN n.alive THEN s.p99_ms END AS p99_ms
FROM dbos.nodes n
LEFT JOIN (
    SELECT node_id, avg(statements)::float8 AS statements_per_s, avg(p50_ms) AS p50_ms,
           max(p99_ms) AS p99_ms
    FROM dbos.samples
    WHERE at > now() - interval '6.3 seconds'
    GROUP BY node_id
) s ON s.node_id = n.node_id
ORDER BY n.node_id
