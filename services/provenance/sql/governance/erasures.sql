-- The record of each erasure, and a copy for each of the database's former oids $1.
SELECT erasure::text FROM governance.forgotten WHERE erasure IS NOT NULL
UNION
SELECT (erasure || pg_catalog.jsonb_build_object('database_oid', former))::text
FROM governance.forgotten, pg_catalog.unnest($1::int8[]) former
WHERE erasure IS NOT NULL
