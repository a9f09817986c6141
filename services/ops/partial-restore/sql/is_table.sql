-- True if $1 names a user's table.
SELECT EXISTS (SELECT FROM pg_class WHERE oid = to_regclass($1::text) AND relkind = 'r' AND oid >= 16384)
