-- The database, the caller, and whether a superuser has created history.archive (NULL: nobody has).
SELECT d.oid::int8, d.datname::text, (SELECT r.rolsuper FROM pg_roles r WHERE r.rolname = current_user),
       coalesce(current_setting('dbos.purpose', true), '') <> '',
       (SELECT r.rolsuper FROM pg_class c JOIN pg_roles r ON r.oid = c.relowner
        WHERE c.oid = to_regclass('history.archive')::oid)
FROM pg_database d WHERE d.datname = current_database()
