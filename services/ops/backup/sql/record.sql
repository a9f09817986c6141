UPDATE dbos_backup.watched
SET backed_up_at = coalesce(dbos_backup.moment($2), backed_up_at), failure = $3, failure_hint = $4
WHERE store = $1
