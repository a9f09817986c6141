-- Which attempts did the crash interrupt, and what became of their tasks?
SELECT coalesce(s.name, j.name) AS task, a.attempt, w.name AS worker, a.cause, a.exit_code
FROM sched.attempt a
JOIN sched.job j USING (pool, job_id)
JOIN sched.task t USING (pool, job_id, task_index)
JOIN sched.step s USING (pool, job_id, step)
JOIN sched.worker w USING (pool, worker_id)
WHERE t.attempts > 1 ORDER BY task, a.attempt;

-- Where does the service run now?
SELECT e.instance, w.name AS worker, e.healthy
FROM sched.endpoint e JOIN sched.worker w USING (pool, worker_id) ORDER BY e.instance;

-- What went through the queue?
SELECT queue, sent, acked, depth, dead FROM mq.queues;

-- How large is each shop's file, and what did the shop sell? One join over files and sales.
SELECT f.parent || '/' || f.name AS file, f.size, count(*) AS sales, sum(s.cents) AS cents
FROM directory f JOIN shop.sale s ON f.name = s.shop || '.csv'
GROUP BY file, f.size ORDER BY file;

-- Which node leads each partition now? Every election raises the term.
SELECT partition_id, leader, term FROM dbos.partitions ORDER BY partition_id;
