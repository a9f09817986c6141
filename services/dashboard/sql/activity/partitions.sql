-- The size of each partition's largest replica.
SELECT partition_id, max(bytes) AS bytes FROM dbos.partition_sizes GROUP BY 1 ORDER BY 1
