-- The time from which every partition still has all its events. NULL if none has removed any.
SELECT max(removed_until) + interval '1 microsecond' FROM dbos.provenance_partitions
