-- The running tasks, processors and queue of pool $1. The count stops at 10,000 queue entries.
SELECT p.policy, p.last_job_id AS jobs,
       (SELECT count(*) FROM sched.running WHERE pool = $1 AND NOT is_service) AS running,
       q.tasks AS queued, q.entries = 10000 AS is_partial, w.workers, w.cpus, w.busy_cpus
FROM sched.pool p,
     (SELECT coalesce(sum(tasks), 0)::int8 AS tasks, count(*) AS entries
      FROM (SELECT tasks FROM sched.queue WHERE pool = $1 LIMIT 10000) x) q,
     (SELECT coalesce(sum(workers), 0)::int8 AS workers, coalesce(sum(cpus), 0)::int8 AS cpus,
             coalesce(sum(busy), 0)::int8 AS busy_cpus
      FROM (SELECT count(*) AS workers, max(cpus) AS cpus, sum(cpus - free_cpus) AS busy
            FROM sched.worker
            WHERE pool = $1 AND worker_id IN (SELECT v.worker_id FROM sched.worker_list v
                              WHERE v.pool = $1 AND v.state IN ('ready', 'draining'))
            GROUP BY coalesce(budget_id, worker_id)) budgets) w
WHERE p.pool = $1::int4
