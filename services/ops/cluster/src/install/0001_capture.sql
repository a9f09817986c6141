-- Turns capture on for jobs, files and queues. As a migration it runs once, so a table that a user
-- disables later stays disabled. A table that is captured already keeps its setting.

CREATE TABLE IF NOT EXISTS provenance.default_capture (
    table_name text PRIMARY KEY,
    level      text NOT NULL,
    omitted    text
);

INSERT INTO provenance.default_capture VALUES
    ('sched.job', 'write_data', NULL),
    ('sched.attempt', 'write_data', NULL),
    ('sched.running', 'write_data', NULL),
    ('directory', 'write_data', NULL),
    ('localized_file', 'reads', 'data'),
    ('parallel_file', 'reads', 'data'),
    ('mq.message', 'reads', 'payload,headers'),
    ('mq.publication', 'reads', 'payload,headers'),
    ('mq.dead_letter', 'write_data', 'payload,headers')
ON CONFLICT DO NOTHING;

DO $$
DECLARE
    t record;
BEGIN
    FOR t IN SELECT * FROM provenance.default_capture d
             WHERE to_regclass(d.table_name)::oid NOT IN (SELECT table_oid FROM dbos.provenance_tables)
             ORDER BY d.table_name
    LOOP
        EXECUTE format('ALTER TABLE %s SET (dbos.provenance = %L%s)', t.table_name::regclass, t.level,
                       ', dbos.provenance_omit = ' || quote_literal(t.omitted));
    END LOOP;
END
$$;
