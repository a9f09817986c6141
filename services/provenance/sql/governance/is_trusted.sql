-- Whether $1 is a table that only a superuser can replace. No row if it does not exist.
SELECT c.relkind = 'r' AND (SELECT bool_and(rolsuper) FROM pg_catalog.pg_roles WHERE oid IN (c.relowner, n.nspowner))
FROM pg_catalog.pg_class c JOIN pg_catalog.pg_namespace n ON n.oid = c.relnamespace
WHERE c.oid = pg_catalog.to_regclass($1::text)
