-- A backup that is known to be damaged keeps its shorter period.
INSERT INTO dbos_backup.backups AS b (store, number, taken_at, is_continuous, covers_from, covers_to)
VALUES ($1, $2, dbos_backup.moment($3), $4, dbos_backup.moment($5), dbos_backup.moment($6))
ON CONFLICT (store, number) DO UPDATE
SET taken_at = excluded.taken_at, is_continuous = excluded.is_continuous,
    covers_from = excluded.covers_from, covers_to = excluded.covers_to, damage = NULL
WHERE b.damage IS NULL OR b.taken_at <> excluded.taken_at
