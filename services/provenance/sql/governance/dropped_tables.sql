-- Each dropped table that had personal columns: the oid of its subject's type, and its last marks in the
-- form of erased.sql.
SELECT (d ->> 'subject_type')::int8::oid,
       jsonb_build_object('oid', d -> 'oid', 'name', d -> 'table', 'subject', d -> 'subject',
                          'columns', jsonb_agg(DISTINCT d -> 'column'))::text
FROM (SELECT CASE WHEN event = 'mark_dropped' THEN detail::jsonb END AS d FROM pg_catalog.dbos_audit) a
WHERE (d ->> 'database_oid')::int8 = (SELECT oid::int8 FROM pg_database WHERE datname = current_database())
GROUP BY d ->> 'subject_type', d -> 'oid', d -> 'table', d -> 'subject'
ORDER BY 2
