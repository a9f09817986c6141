-- The captured tables that were dropped, or whose capture was turned off: oid, name, whether dropped,
-- whether by the actor, by whom, and when. The parameters are those of summary.sql.
SELECT (d ->> 'oid')::int8::oid, d ->> 'table', event = 'table_dropped',
       (($3::text IS NULL OR user_name = $3 OR starts_with(user_name, $5::text))
        AND ($4::text IS NULL AND $7::int8[] IS NULL OR d ->> 'job' = $4)
        AND ($6::text IS NULL OR d ->> 'workflow' = $6)) IS TRUE,
       coalesce(user_name, ''), at::text
FROM (SELECT at, event, user_name,
             CASE WHEN event IN ('table_dropped', 'capture_stopped') THEN detail::jsonb END AS d
      FROM pg_catalog.dbos_audit
      WHERE at >= $1 AND at < $2 AND database_name = current_database()) a
WHERE d IS NOT NULL ORDER BY at
