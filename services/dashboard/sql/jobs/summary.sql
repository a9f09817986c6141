-- The running tasks, processors and queue of pool $1. The count stops at 10,000 queue entries.
SELECT p.policy, p.last_job_id AS jobs,
       (SELECT count(*) FROM sched.running WHERE pool = $1 AND NOT is_service) AS running,
       q.tasks AS queued, q.entries = 10000 AS is_partial, w.workers, w.cpus, w.busy_cpus
FROM sched.pool p,
     (SELECT coalesce(sum(tasks), 0)::int8 AS tasks, count(*) AS entries
      FROM (SELECT tasks FROM sched.queue WHERE pool = $1 LIMIT 10000) x) q,
     (SELECT count(*) AS workers, coalesce(sum(cpus), 0) AS cpus,
             coalesce(sum(cpus - free_cpus), 0) AS busy_cpus
      FROM sched.worker_list WHERE pool = $1 AND state IN ('ready', 'draining')) w
WHERE p.pool = $1::int4
