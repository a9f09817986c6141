-- The databases that accept connections.
SELECT datname::text AS name, datname = current_database() AS is_default FROM pg_database
WHERE datallowconn AND NOT datistemplate ORDER BY 1 LIMIT 100
