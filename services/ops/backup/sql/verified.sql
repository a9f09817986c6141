-- $2 is what a verification has found, or NULL. $3 is true after a trial restore.
UPDATE dbos_backup.watched
SET finding = $2::text, needs_restore = $2::text IS NOT NULL AND ($3::bool OR needs_restore IS TRUE)
WHERE store = $1 AND ($2::text IS NOT NULL OR finding IS NOT NULL AND ($3::bool OR NOT needs_restore))
