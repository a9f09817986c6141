-- True if alerts are installed, and a superuser may run them without running another role's code.
SELECT count(*) = 1 FROM pg_namespace n
JOIN pg_proc p ON p.pronamespace = n.oid AND p.proname = 'run_alerts'
JOIN pg_roles schema_owner ON schema_owner.oid = n.nspowner AND schema_owner.rolsuper
JOIN pg_roles function_owner ON function_owner.oid = p.proowner AND function_owner.rolsuper
WHERE n.nspname = 'provenance'
