-- The gaps and the changes of the table $1 that follow the positions $3 of the partitions $2.
SELECT e.partition_id, e.position, coalesce(e.at, p.oldest_at, clock_timestamp()), e.kind, e.key::text,
       e.old_row::text, e.new_row::text
FROM dbos.provenance_partitions p
     LEFT JOIN unnest($2::int4[], $3::int8[]) c (id, drained) ON c.id = p.partition_id
     CROSS JOIN LATERAL dbos_provenance_feed(p.partition_id, coalesce(c.drained, 0), 2147483647) e
WHERE e.lost IS NOT NULL OR (e.table_oid::int8 = $1::int8 AND e.database_name = current_database()
    AND e.kind IN ('insert', 'update', 'delete', 'truncate'))
