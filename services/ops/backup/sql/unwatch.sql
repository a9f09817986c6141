WITH backups AS (DELETE FROM dbos_backup.backups WHERE store = $1)
DELETE FROM dbos_backup.watched WHERE store = $1
