-- Each partition's last position, and the one that the consumer $1 has acknowledged.
SELECT p.partition_id, p.last_position, c.position
FROM dbos.provenance_partitions p
     LEFT JOIN dbos.provenance_consumers c ON c.partition_id = p.partition_id AND c.consumer = $1::text
ORDER BY p.partition_id
