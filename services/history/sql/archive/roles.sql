SELECT r.rolname::text FROM pg_roles r WHERE pg_has_role(r.oid, 'USAGE')
