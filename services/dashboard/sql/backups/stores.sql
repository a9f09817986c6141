-- The watched stores of backups, without the first $1.
SELECT w.store, w.backed_up_at, w.age_max_s, w.reported_at IS NOT NULL AS is_continuous, w.failure,
       extract(epoch FROM now() - coalesce(w.backed_up_at, w.watched_since))::float8 > w.age_max_s AS is_old,
       CASE WHEN w.damaged_at > coalesce(w.accepted_at, '-infinity') THEN w.damage END AS damage
FROM dbos_backup.watched w ORDER BY 1 LIMIT 51 OFFSET $1::int8
