INSERT INTO dbos_backup.watched AS w (store, age_max_s, backed_up_at, failure, registered_as, erased_at_us, reported_at,
                                     failure_hint)
VALUES ($1, $2, dbos_backup.moment($3), $4, $5, $6, now(), $7)
ON CONFLICT (store) DO UPDATE
SET age_max_s = excluded.age_max_s, backed_up_at = coalesce(excluded.backed_up_at, w.backed_up_at),
    failure = excluded.failure, registered_as = excluded.registered_as, erased_at_us = excluded.erased_at_us,
    reported_at = excluded.reported_at, failure_hint = excluded.failure_hint
