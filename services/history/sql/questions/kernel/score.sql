SELECT pg_get_viewdef('provenance.score'::regclass::oid), has_table_privilege('provenance.score', 'SELECT')
