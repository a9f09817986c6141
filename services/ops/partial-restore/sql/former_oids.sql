CREATE SCHEMA IF NOT EXISTS dbos_backup;

-- The oids under which older backups know a database that was restored alone. `dbos forget` reads it.
CREATE TABLE IF NOT EXISTS dbos_backup.former_oids (
    database_oid int8,
    former_oid int8,
    PRIMARY KEY (database_oid, former_oid)
);
