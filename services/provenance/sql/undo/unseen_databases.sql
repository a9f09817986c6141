-- The other databases, if the caller cannot see their events.
SELECT datname::text FROM pg_database
WHERE datname <> current_database() AND datallowconn AND NOT datistemplate
    AND NOT current_setting('is_superuser')::bool
ORDER BY 1
