-- The materialized views that call a stored function, also through other views. Nothing records which
-- tables such a function has read.
WITH RECURSIVE uses (view_oid, class_oid, object_oid) AS (
    SELECT r.ev_class, d.refclassid, d.refobjid
    FROM pg_rewrite r JOIN pg_depend d ON d.classid = 'pg_rewrite'::regclass::oid AND d.objid = r.oid
), calling (view_oid) AS (
    SELECT view_oid FROM uses WHERE class_oid = 'pg_proc'::regclass::oid
    UNION
    SELECT u.view_oid FROM uses u JOIN calling c ON u.object_oid = c.view_oid
    WHERE u.class_oid = 'pg_class'::regclass::oid
)
SELECT quote_ident(n.nspname) || '.' || quote_ident(c.relname)
FROM pg_class c JOIN pg_namespace n ON n.oid = c.relnamespace
WHERE c.relkind = 'm' AND c.oid IN (SELECT view_oid FROM calling)
ORDER BY 1
