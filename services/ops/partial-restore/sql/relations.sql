-- The user's relations of the kind $1.
SELECT oid::regclass::text FROM pg_class
WHERE relkind::text = $1 AND oid >= 16384 AND relpersistence <> 't' ORDER BY 1
