-- $2 is the backup's number, $3 the last stamp that it still restores, and $4 the cause. Damage that
-- is known already does not become a problem again.
WITH known AS (SELECT FROM dbos_backup.backups WHERE store = $1 AND number = $2 AND damage = $4),
     marked AS (
         UPDATE dbos_backup.backups
         SET damage = $4, covers_to = dbos_backup.moment($3),
             covers_from = CASE WHEN $3::int8 IS NOT NULL THEN covers_from END
         WHERE store = $1 AND number = $2)
UPDATE dbos_backup.watched SET damage = $4, damaged_at = now()
WHERE store = $1 AND NOT EXISTS (SELECT FROM known)
