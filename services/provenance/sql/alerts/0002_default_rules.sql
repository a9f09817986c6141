-- `mass-delete` counts files as provenance.accesses does, and dropped tables. A rule whose query an
-- administrator has changed stays as it is.
UPDATE provenance.alert SET query = $$SELECT at, user_name AS subject,
    CASE kind WHEN 'truncate' THEN 1000000000 ELSE 1 END AS amount
FROM events
WHERE kind IN ('delete', 'truncate') AND table_name !~ '^(sched|mq|fs|provenance)[.]'
    AND NOT (kind = 'delete' AND table_name = 'public.directory' AND key ? 'home')
    AND NOT (database_name = current_database() AND table_name IN ('public.localized_file',
        'public.parallel_file', 'public.message', 'public.task', 'public.worker'))
UNION ALL
SELECT at, user_name, 1
FROM (SELECT at, user_name, kind,
          bool_or(kind = 'insert') OVER (PARTITION BY transaction_id, file_id) AS is_renamed,
          bool_or(kind = 'insert') OVER (PARTITION BY transaction_id, key::text) AS is_replaced
      FROM events WHERE file_id IS NOT NULL) names
WHERE kind = 'delete' AND NOT is_renamed AND NOT is_replaced
UNION ALL
SELECT at, user_name, 1000000000
FROM audit
WHERE CASE WHEN event = 'table_dropped'
    THEN detail::jsonb ->> 'table' !~ '^(sched|mq|fs|provenance)[.]' END$$
WHERE home = 0 AND name = 'mass-delete' AND md5(query) = 'd0fb14dbb995160884933ffc08bf5fca';

INSERT INTO provenance.alert (name, threshold, window_s, query) VALUES
('consumer-behind', 1, 600, $$SELECT now() AS at, consumer AS subject, max(held_percent) AS amount
FROM dbos.provenance_consumers
WHERE held_percent >= 50
GROUP BY consumer$$)
ON CONFLICT DO NOTHING;
