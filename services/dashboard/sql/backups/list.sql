-- The backups in the watched stores, newest first, without the first $1. `finding` is that of the whole store.
-- Only those that contain $2, unless that is NULL.
SELECT store, b.number, b.taken_at, b.is_continuous, b.covers_to, b.damage, w.finding
FROM dbos_backup.backups b LEFT JOIN dbos_backup.watched w USING (store)
WHERE ($2::text IS NULL OR strpos(lower(store), lower($2)) > 0)
ORDER BY b.taken_at DESC, store, b.number LIMIT 51 OFFSET $1::int8
