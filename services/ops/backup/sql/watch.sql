INSERT INTO dbos_backup.watched (store, age_max_s) VALUES ($1, $2)
ON CONFLICT (store) DO UPDATE SET age_max_s = excluded.age_max_s, reported_at = NULL
