-- The oids that this database has had. `dbos forget` records an erasure for each of them.
SELECT quote_literal(concat_ws(' ', current_setting('dbos_backup.former_oids', true), oid))
FROM pg_database WHERE datname = current_database()
