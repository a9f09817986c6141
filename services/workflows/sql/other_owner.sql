-- Another role, not a superuser, that owns the schema $1 or a relation in it. With $2, there is a
-- result only if the current role is a superuser.
SELECT r.rolname::text FROM pg_catalog.pg_roles r
WHERE NOT r.rolsuper AND r.rolname <> current_user
  AND (NOT $2 OR EXISTS (
      SELECT 1 FROM pg_catalog.pg_roles me WHERE me.rolname = current_user AND me.rolsuper))
  AND r.oid IN (
      SELECT c.relowner FROM pg_catalog.pg_class c
      JOIN pg_catalog.pg_namespace n ON n.oid = c.relnamespace WHERE n.nspname::text = $1
      UNION ALL
      SELECT CASE WHEN o.rolname = 'pg_database_owner' THEN d.datdba ELSE o.oid END
      FROM pg_catalog.pg_namespace n JOIN pg_catalog.pg_roles o ON o.oid = n.nspowner
      JOIN pg_catalog.pg_database d ON d.datname = current_database()
      WHERE n.nspname::text = $1)
ORDER BY 1 LIMIT 1
