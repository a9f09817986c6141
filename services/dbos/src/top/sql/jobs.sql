-- The queue may have a million entries, so only its first ones are counted.
SELECT (SELECT count(*) FROM sched.running WHERE pool = 0) AS running,
       q.queued, q.entries = 10000 AS more_queued, w.workers, w.lost_workers, w.cpus, w.free_cpus
FROM (
    SELECT count(*) AS entries, coalesce(sum(tasks), 0)::int8 AS queued
    FROM (SELECT tasks FROM sched.queue WHERE pool = 0 LIMIT 10000) head
) q, (
    SELECT count(*) FILTER (WHERE state <> 'lost') AS workers,
           count(*) FILTER (WHERE state = 'lost') AS lost_workers,
           coalesce(sum(cpus) FILTER (WHERE state <> 'lost'), 0) AS cpus,
           coalesce(sum(free_cpus) FILTER (WHERE state <> 'lost'), 0) AS free_cpus
    FROM sched.worker_list
    WHERE pool = 0 AND state <> 'stopped'
) w
