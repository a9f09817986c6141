-- The statement that takes CONNECT on the current database from all but its owner.
SELECT format('REVOKE CONNECT ON DATABASE %I FROM PUBLIC%s CASCADE', d.datname,
              (SELECT string_agg(', ' || quote_ident(r.rolname), '') FROM pg_roles r WHERE r.oid <> d.datdba))
FROM pg_database d WHERE d.datname = current_database()
