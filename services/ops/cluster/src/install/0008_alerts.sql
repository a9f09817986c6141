-- A rule that has failed has missed events, so its silence means nothing. Alerts may be installed later.
CREATE OR REPLACE FUNCTION dbos_problem.failed_alerts()
RETURNS TABLE (kind text, subject text, cause text, fix text) LANGUAGE plpgsql STABLE AS $$
BEGIN
    IF EXISTS (SELECT 1 FROM pg_catalog.pg_class c JOIN pg_catalog.pg_roles r ON r.oid = c.relowner
               WHERE c.oid = pg_catalog.to_regclass('provenance.alert') AND r.rolsuper) THEN
        RETURN QUERY
        SELECT 'alert_failed'::text AS kind, a.name,
               format('the alert %s has failed at %s, and has missed events', a.name, date_trunc('second', a.failed_at)),
               format('read its error with `dbos provenance alert list`, remove the cause, and run `dbos provenance alert add %s`',
                      dbos_problem.word(a.name))
        FROM provenance.alert a WHERE a.home = 0 AND a.enabled AND a.failed_at IS NOT NULL;
    END IF;
END
$$;

CREATE OR REPLACE VIEW dbos_problem.alerts AS SELECT * FROM dbos_problem.failed_alerts();
