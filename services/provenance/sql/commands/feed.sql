-- A page of the partition $1 after the position $2. The text is JSON if $4. It is NULL for an event of
-- another database, or of another table than $3.
SELECT e.position, coalesce((extract(epoch FROM e.at) * 1000000)::int8, 0),
       CASE WHEN e.kind NOT IN ('gap', 'expired')
                 AND (e.database_name <> current_database() OR e.table_name <> $3::text) THEN NULL
            WHEN $4::bool THEN to_json(e)::text
            WHEN e.kind IN ('gap', 'expired')
                THEN concat_ws('  ', e.at::text, e.kind, format('%s events of partition %s are missing', e.lost, e.partition_id))
            ELSE concat_ws('  ', e.at::text, e.kind, coalesce(e.table_name, e.procedure_name), e.key::text, 'user:' || e.user_name,
                           'job:' || nullif(e.job, ''), 'workflow:' || nullif(e.workflow, ''), 'mount:' || nullif(e.mount, ''),
                           'old ' || e.old_row::text, 'new ' || e.new_row::text) END
FROM dbos_provenance_feed($1::int4, $2::int8, 500) e ORDER BY e.position
