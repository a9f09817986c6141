SELECT c.consumer, c.partition_id::text, c.position::text, greatest(p.last_position - c.position, 0)::text
FROM dbos.provenance_consumers c JOIN dbos.provenance_partitions p ON p.partition_id = c.partition_id
ORDER BY c.consumer, c.partition_id
