-- Files, messages and rows, in parts that the test drains one by one. Job 1 sends a secret to job 2.
SET dbos.job = '0/1';
SELECT mq.publish('news', fs.read_file('dbos', '/secret'));
SELECT fs.read_file('dbos', '/notes');
-- drain
SET dbos.workflow = 'b';
SELECT mq.send('q', payload) FROM mq.receive('sub:all');
SET dbos.workflow = 'c';
SELECT mq.reject(receipt, in_dead => true) FROM mq.receive('q');
SET dbos.workflow = 'janitor';
SELECT mq.redrive('q');
SELECT count(*) FROM mq.message;
-- drain
SET dbos.job = '0/2';
SELECT fs.write_file('dbos', '/old/out', payload), mq.ack(receipt) FROM mq.receive('q');
UPDATE account SET balance = 0 WHERE id = 1;
DELETE FROM account WHERE id = 2;
SELECT msg_send(7, 1, 'x');
-- drain
SET dbos.mount = '5';
SELECT * FROM msg_receive(7, 1, 0);
INSERT INTO scratch SELECT id FROM account WHERE id = 1;
TRUNCATE scratch;
SELECT fs.write_file('dbos', '/notes', 'changed');
-- drain
SELECT sched.join(0, '{"cpus": 1, "memory": 1, "host": "h1"}'), sched.join(0, '{"cpus": 1, "memory": 1, "host": "h2"}');
SELECT sched.submit(0, '{"command": ["a"], "name": "courier", "user": "ann"}');
SELECT sched.submit(0, '{"command": ["b"], "name": "thief", "user": "bob"}');
SELECT sched.cancel(0, 1);
INSERT INTO sched.attempt (pool, job_id, task_index, attempt, user_name, worker_id, cpus, started_at, finished_at, cause)
SELECT 0, n, 0, 1, 'u' || n % 4, n % 3, 1, '2020-01-01'::timestamptz + n * interval '1 h',
       '2020-01-01'::timestamptz + (n + 2) * interval '1 h', 'exit' FROM generate_series(10, 20) n;
INSERT INTO sched.job (pool, job_id, name, user_name, kind, state, priority, submitted_at, finished_at)
VALUES (0, 10, 'nightly', 'u2', 'single', 'succeeded', 0, '2020-01-01', '2020-01-01 12:00');
DELETE FROM sched.attempt WHERE job_id BETWEEN 10 AND 15;
DELETE FROM sched.job WHERE job_id = 10;
INSERT INTO provenance.data_right VALUES ('press', 'queue:q'), ('press', 'file:dbos:/moved');
