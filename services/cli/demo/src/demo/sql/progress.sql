-- The state of the pipeline whose job is $1.
SELECT j.state, j.tasks, j.succeeded,
       (SELECT count(*) FROM shop.sale) AS booked,
       (SELECT s.messages::int8 FROM mq.shard s WHERE s.home = 'orders') AS queued,
       (SELECT count(*) FROM sched.endpoint e WHERE e.pool = 0 AND e.healthy) AS cashiers,
       (SELECT count(*) FROM sched.attempt a
        WHERE a.pool = 0 AND a.job_id = $1 AND a.cause = 'worker_lost') AS interrupted
FROM sched.job j WHERE j.pool = 0 AND j.job_id = $1
