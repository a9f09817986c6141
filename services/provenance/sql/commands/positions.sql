-- For each partition: where the consumer $1 or else a new reader starts, and the last position.
SELECT p.partition_id, coalesce(c.position, p.first_position - 1, 0), coalesce(p.last_position, 0)
FROM dbos.provenance_partitions p
     LEFT JOIN dbos.provenance_consumers c ON c.partition_id = p.partition_id AND c.consumer = $1::text
ORDER BY p.partition_id
