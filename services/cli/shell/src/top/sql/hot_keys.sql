SELECT partition_id, key, procedure_name, calls_per_s
FROM dbos.hot_keys
ORDER BY calls_per_s DESC, key
LIMIT 20
