-- Each directory that has received a backup of this cluster, with the stamps of those backups.
SELECT substr(detail, strpos(detail, ' ') + 1), array_agg(split_part(detail, ' ', 1)::int8)
FROM pg_catalog.dbos_audit WHERE event = 'backup_directory' GROUP BY 1 ORDER BY 1
