-- A database that was restored alone has other oids in older backups. An original that still exists
-- keeps its backups to itself.
SELECT former_oid FROM dbos_backup.former_oids f JOIN pg_database d ON d.oid::int8 = f.database_oid
WHERE d.datname::text = $1 AND former_oid NOT IN (SELECT oid::int8 FROM pg_database)
