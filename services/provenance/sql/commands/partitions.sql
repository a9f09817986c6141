SELECT partition_id::text, first_position::text, last_position::text, oldest_at::text, bytes::text,
       CASE WHEN is_full THEN 't' ELSE 'f' END
FROM dbos.provenance_partitions p ORDER BY p.partition_id
