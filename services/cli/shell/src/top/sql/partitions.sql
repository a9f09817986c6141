SELECT p.partition_id, p.leader, p.term, coalesce(r.replicas, 0) AS replicas, r.lag, s.bytes
FROM dbos.partitions p
LEFT JOIN (
    SELECT partition_id, count(*) AS replicas, max(lag) AS lag
    FROM dbos.replicas GROUP BY partition_id
) r ON r.partition_id = p.partition_id
LEFT JOIN (
    SELECT partition_id, max(bytes) AS bytes FROM dbos.partition_sizes GROUP BY partition_id
) s ON s.partition_id = p.partition_id
ORDER BY p.partition_id
