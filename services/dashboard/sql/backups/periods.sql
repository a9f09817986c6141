-- The times that the stores can restore and the gaps between them, newest first, without the first $1.
SELECT store, kind, starts_at, ends_at FROM dbos_backup.periods
ORDER BY ends_at DESC, store, kind LIMIT 51 OFFSET $1::int8
