DELETE FROM dbos_backup.backups WHERE store = $1 AND number <> ALL ($2::int8[])
