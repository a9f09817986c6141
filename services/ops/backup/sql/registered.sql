SELECT 1 FROM pg_catalog.dbos_audit
WHERE event = 'backup_directory' AND split_part(detail, ' ', 1) = $1::int8::text LIMIT 1
