-- The roles whose privileges the caller has, and since when. The time is in microseconds.
SELECT role_name, CASE WHEN isfinite(since) THEN (extract(epoch FROM since) * 1000000)::int8 END
FROM dbos_roles_held()
