-- True if a user has one of the schemas. The first migration creates both together.
SELECT to_regnamespace('os') IS NOT NULL AND to_regnamespace('dbos_os') IS NULL
    OR EXISTS (SELECT 1 FROM pg_namespace n JOIN pg_roles r ON r.oid = n.nspowner
               WHERE n.nspname IN ('os', 'dbos_os') AND NOT r.rolsuper AND r.rolname <> current_user)
