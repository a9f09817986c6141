-- A first installation loads the newest functions, so it needs no renewal.
INSERT INTO service_migration (service, version, file) VALUES
    ('provenance index', 1, 'services/provenance/sql/0001_accesses.sql'),
    ('provenance index', 2, 'services/provenance/sql/0002_procedures.sql'),
    ('provenance index', 3, 'services/provenance/sql/0003_unrecorded_blocks.sql')
ON CONFLICT DO NOTHING;
