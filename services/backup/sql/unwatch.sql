DELETE FROM dbos_backup.watched WHERE store = $1
