-- The record of each erasure. A database that was restored alone has other oids in older backups and
-- snapshots, so each of those oids gets the records too.
SELECT erasure::text FROM governance.forgotten WHERE erasure IS NOT NULL
UNION
SELECT (erasure || jsonb_build_object('database_oid', former[1]::int8))::text
FROM governance.forgotten,
     regexp_matches(current_setting('dbos_backup.former_oids', true), '[0-9]{1,9}', 'g') former
WHERE erasure IS NOT NULL
