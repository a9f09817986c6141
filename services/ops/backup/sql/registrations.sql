-- The stamp of each backup that this cluster or an original of it has taken or restored, and when.
SELECT split_part(detail, ' ', 1)::int8, (extract(epoch FROM at) * 1000000)::int8
FROM pg_catalog.dbos_audit WHERE event = 'backup_directory'
