-- Each node with its replicas. The lag counts committed log entries that it has not applied.
SELECT n.node_id, n.alive, n.sql_address, n.version, n.memory_bytes, d.free_bytes, h.started_at,
       count(r.node_id) AS replicas, count(*) FILTER (WHERE r.role = 'leader') AS leaders,
       max(r.lag) AS lag
FROM dbos.nodes n LEFT JOIN dbos.replicas r ON r.node_id = n.node_id
LEFT JOIN dbos.disks d ON d.node_id = n.node_id
LEFT JOIN dbos.node_health h ON h.node_id = n.node_id
GROUP BY 1, 2, 3, 4, 5, 6, 7 ORDER BY 1
