-- The time from which every partition still has all its events. NULL if none has removed any.
SELECT max(coalesce(oldest_at, now() - interval '1 day')) FROM dbos.provenance_partitions WHERE first_position > 1
