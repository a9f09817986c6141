-- The queue may have a million entries, so only its first ones are counted. Workers that share a
-- machine count its processors once.
SELECT (SELECT count(*) FROM sched.running WHERE pool = 0) AS running,
       q.queued, q.entries = 10000 AS more_queued, w.workers, w.lost_workers, m.cpus, m.free_cpus
FROM (
    SELECT count(*) AS entries, coalesce(sum(tasks), 0)::int8 AS queued
    FROM (SELECT tasks FROM sched.queue WHERE pool = 0 LIMIT 10000) head
) q, (
    SELECT count(*) FILTER (WHERE state <> 'lost') AS workers,
           count(*) FILTER (WHERE state = 'lost') AS lost_workers
    FROM sched.worker_list
    WHERE pool = 0 AND state <> 'stopped'
) w, (
    SELECT coalesce(sum(cpus), 0)::int8 AS cpus,
           coalesce(sum(greatest(cpus - busy, 0)), 0)::int8 AS free_cpus
    FROM (SELECT max(cpus) AS cpus, sum(cpus - free_cpus) AS busy FROM sched.worker
          WHERE pool = 0 AND worker_id IN (SELECT v.worker_id FROM sched.worker_list v
                            WHERE v.pool = 0 AND v.state IN ('ready', 'draining'))
          GROUP BY coalesce(budget_id, worker_id)) budgets
) m
