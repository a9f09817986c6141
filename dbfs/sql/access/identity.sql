-- The current role, and whether it is an administrator. No row if access control is not installed.
SELECT CASE WHEN to_regrole(quote_ident(current_user)) IS NOT NULL THEN current_user::text END,
       NOT row_security_active(c.oid)
FROM pg_class c JOIN pg_namespace n ON n.oid = c.relnamespace
WHERE n.nspname = 'fs' AND c.relname = 'access'
