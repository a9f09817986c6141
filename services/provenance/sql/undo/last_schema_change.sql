-- The time of the last schema change from $1 until $2, or NULL. Cluster events name no user.
SELECT max(at)::text FROM dbos.events WHERE kind = 'schema_change' AND at >= $1 AND at < $2
