-- The backups in the watched stores, newest first, without the first $1.
SELECT store, number, taken_at, is_continuous, covers_to, damage FROM dbos_backup.backups
ORDER BY taken_at DESC, store, number LIMIT 51 OFFSET $1::int8
