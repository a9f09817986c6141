SELECT table_name, level, coalesce(omitted, '{}') FROM dbos.provenance_tables ORDER BY table_name
