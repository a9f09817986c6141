-- Each node at its last sample. A node without a sample for two seconds counts as down.
WITH last AS (SELECT node_id, max(at) AS at FROM dbos.samples WHERE at <= now() GROUP BY 1)
SELECT l.node_id, l.at > now() - interval '2 seconds' AS alive, s.memory_bytes,
       count(r.node_id) AS replicas, count(*) FILTER (WHERE r.role = 'leader') AS leaders
FROM last l
LEFT JOIN dbos.samples s
       ON s.node_id = l.node_id AND s.at = l.at AND l.at > now() - interval '2 seconds'
LEFT JOIN dbos.replica_samples r ON r.node_id = s.node_id AND r.at = s.at
GROUP BY 1, 2, 3 ORDER BY 1
