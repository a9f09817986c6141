-- The schemas that a library has migrated.
SELECT table_schema::text FROM information_schema.tables
WHERE table_name IN ('workflow_status', 'dbos_migrations')
GROUP BY table_schema HAVING count(*) = 2 ORDER BY 1
