-- Each table: oid, name, whether the caller sees its events from $1 on, whether it is captured, and the
-- start of its capture if that is after $1.
SELECT c.oid, quote_ident(n.nspname) || '.' || quote_ident(c.relname),
       (r.since <= $1) IS TRUE,
       t.table_oid IS NOT NULL, CASE WHEN t.writes_since > $1 THEN t.writes_since::text END
FROM pg_class c JOIN pg_namespace n ON n.oid = c.relnamespace
     LEFT JOIN dbos.provenance_tables t ON t.table_oid = c.oid
     LEFT JOIN dbos_provenance_readable() r ON r.table_oid = c.oid
WHERE c.relkind = 'r' AND n.nspname !~ '^(pg_|information_schema$)' ORDER BY 2
