UPDATE dbos_backup.backups SET covers_to = greatest(covers_to, dbos_backup.moment($3))
WHERE store = $1 AND number = $2 AND damage IS NULL
