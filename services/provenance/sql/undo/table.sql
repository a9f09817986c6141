-- The table $1: its name, whether it has triggers, its omitted columns, and the last change of
-- its columns if that is known.
SELECT quote_ident(n.nspname) || '.' || quote_ident(c.relname),
       EXISTS (SELECT 1 FROM pg_trigger t WHERE t.tgrelid = c.oid AND NOT t.tgisinternal),
       (SELECT omitted FROM dbos.provenance_tables WHERE table_oid = c.oid),
       (SELECT layout_since FROM dbos.provenance_tables WHERE table_oid = c.oid AND isfinite(layout_since))
FROM pg_class c JOIN pg_namespace n ON n.oid = c.relnamespace WHERE c.oid = $1
