-- At most $3 events of the partition $1 after the position $2. The kernel gives a row of the kind
-- `expired` no time. Here it gets one by which all of the missing events had happened.
SELECT e.partition_id, e.position,
       coalesce(e.at, (SELECT p.oldest_at FROM dbos.provenance_partitions p WHERE p.partition_id = $1::int4),
                clock_timestamp()) AS at,
       e.transaction_id, e.kind, e.database_name, e.table_name, e.table_oid::int8 AS table_oid, e.key::text AS key,
       e.old_row::text AS old_row, e.new_row::text AS new_row, e.user_name, e.procedure_name, e.job, e.workflow,
       e.mount, e.lost
FROM dbos_provenance_feed($1::int4, $2::int8, $3::int4) e
