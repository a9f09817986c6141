-- The tables that exist and have no personal columns.
SELECT oid::int8 FROM pg_class WHERE relkind = 'r' AND oid NOT IN (SELECT table_oid FROM dbos.personal_tables)
