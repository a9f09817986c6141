-- The pools with their workers.
SELECT jsonb_build_object(
    'role', current_user::text, 'has_rules', to_regclass('sched.job_owner') IS NOT NULL,
    'partitions', (SELECT coalesce(jsonb_agg(jsonb_build_object('pool', p.pool, 'names', p.names)
                                             ORDER BY p.pool), '[]')
                   FROM sched.pool p WHERE p.pool {pools}),
    'nodes', (SELECT coalesce(jsonb_agg(to_jsonb(w) || jsonb_build_object('is_alive',
                  (SELECT v.state IN ('ready', 'draining') FROM sched.worker_list v
                   WHERE v.pool = w.pool AND v.worker_id = w.worker_id)) ORDER BY w.pool, w.worker_id), '[]')
              FROM sched.worker w WHERE w.pool {pools}))::text
