-- Each consumer of provenance events, with what it holds back in its fullest partition.
SELECT c.consumer, max(c.held_bytes) AS held_bytes, max(c.held_percent) AS held_percent,
       bool_or(p.is_full AND c.held_percent >= 100) AS is_full
FROM dbos.provenance_consumers c JOIN dbos.provenance_partitions p USING (partition_id)
GROUP BY 1 ORDER BY 3 DESC, 1
