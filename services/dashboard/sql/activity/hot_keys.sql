-- The most used partition keys of partition $1, or of all if NULL.
SELECT key, partition_id, procedure_name, calls_per_s FROM dbos.hot_keys
WHERE $1::int4 IS NULL OR partition_id = $1 ORDER BY calls_per_s DESC LIMIT 20
