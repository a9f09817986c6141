-- Whether the view exists, whether superusers own the schema of the table, and whether that schema is
-- of this release.
SELECT pg_catalog.to_regclass('dbos_problem.backups') IS NOT NULL,
       NOT EXISTS (SELECT FROM pg_catalog.pg_namespace n JOIN pg_catalog.pg_roles r ON r.oid = n.nspowner
                   WHERE n.nspname = 'dbos_backup' AND NOT r.rolsuper),
       EXISTS (SELECT FROM pg_catalog.pg_attribute
               WHERE attrelid = pg_catalog.to_regclass('dbos_backup.watched') AND attname = 'finding')
