-- NULL if no continuous backup writes to the store.
SELECT max(erased_at_us) >= $2 FROM dbos_backup.watched
WHERE registered_as = $1 AND reported_at > now() - interval '1 minute'
