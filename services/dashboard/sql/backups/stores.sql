-- The watched stores of backups with their problems, without the first $1.
-- Only those that contain $2, unless that is NULL.
SELECT w.store, w.backed_up_at, w.age_max_s, w.reported_at IS NOT NULL AS is_continuous,
       (SELECT jsonb_agg(jsonb_build_array(p.kind, p.cause))::text FROM dbos_problem.backups p
        WHERE p.subject = w.store) AS problems
FROM dbos_backup.watched w
WHERE ($2::text IS NULL OR strpos(lower(store), lower($2)) > 0)
ORDER BY 1 LIMIT 51 OFFSET $1::int8
