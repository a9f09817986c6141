SELECT table_oid::int8 FROM dbos.personal_tables
