-- The captured tables that were dropped, or whose capture was turned off: oid, name, whether dropped,
-- whether by the user $3, by whom, and when. $1, $2: the period; $4: the prefix of the user's task logins.
SELECT (d ->> 'oid')::int8::oid, d ->> 'table', event = 'table_dropped',
       (user_name = $3::text OR starts_with(user_name, $4::text)) IS TRUE,
       coalesce(user_name, ''), at::text
FROM (SELECT at, event, user_name,
             CASE WHEN event IN ('table_dropped', 'capture_stopped') THEN detail::jsonb END AS d
      FROM pg_catalog.dbos_audit
      WHERE at >= $1 AND at < $2 AND database_name = current_database()) a
WHERE d IS NOT NULL ORDER BY at
