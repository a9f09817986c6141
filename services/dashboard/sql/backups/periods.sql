-- The times that the stores can restore and the gaps between them, newest first, without the first $1.
-- Only those that contain $2, unless that is NULL.
SELECT store, p.kind, p.starts_at, p.ends_at, w.finding
FROM dbos_backup.periods p LEFT JOIN dbos_backup.watched w USING (store)
WHERE ($2::text IS NULL OR strpos(lower(store), lower($2)) > 0)
ORDER BY p.ends_at DESC, store, p.kind LIMIT 51 OFFSET $1::int8
