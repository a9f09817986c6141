-- No row if the store is not watched.
SELECT (SELECT max(number) FROM dbos_backup.backups WHERE store = $1) FROM dbos_backup.watched WHERE store = $1
