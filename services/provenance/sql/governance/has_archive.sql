-- True if this database has the table or the consumer of a history archive.
SELECT to_regclass('history.archive') IS NOT NULL OR EXISTS (
    SELECT 1 FROM dbos.provenance_consumers c, pg_database d
    WHERE d.datname = current_database() AND starts_with(c.consumer, 'history-' || d.oid::text || '-'))
