SELECT oid::int8 FROM pg_class WHERE relkind = 'r'
