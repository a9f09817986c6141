-- The schemas of this database that a DBOS Transact library has migrated.
SELECT schemaname::text AS name FROM pg_tables
WHERE tablename IN ('workflow_status', 'dbos_migrations')
GROUP BY 1 HAVING count(*) = 2 ORDER BY 1
