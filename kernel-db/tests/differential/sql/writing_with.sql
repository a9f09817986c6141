-- WITH queries that write.
CREATE TABLE t (k int PRIMARY KEY, v int, u int UNIQUE);
CREATE INDEX t_v ON t (v);
CREATE TABLE log (k int PRIMARY KEY, note text);
INSERT INTO t SELECT g, g * 10, g FROM generate_series(1, 40) g;
WITH i AS (INSERT INTO t VALUES (41, 1, 41) RETURNING *) SELECT *, (SELECT count(*) FROM t) FROM i;
WITH i AS (INSERT INTO log VALUES (1, 'unread')) SELECT count(*) FROM log;
WITH i (id) AS (INSERT INTO log VALUES (2, 'a'), (3, 'b') RETURNING k) SELECT * FROM i ORDER BY id LIMIT 0;
SELECT * FROM log;
-- Every part sees the tables as they were, through keys and indexes too.
WITH u AS (UPDATE t SET v = -v WHERE k % 2 = 0 RETURNING k, v) SELECT u.k, u.v, t.v FROM u JOIN t USING (k);
WITH u AS (UPDATE t SET v = -v WHERE k % 2 = 0 RETURNING k) SELECT k, v FROM t WHERE v < 100 AND EXISTS (TABLE u) ORDER BY v DESC LIMIT 25;
WITH d AS (DELETE FROM t WHERE k > 10 RETURNING k) SELECT k, (SELECT count(*) FROM d) FROM t ORDER BY k;
WITH u AS (UPDATE t SET k = k + 100, u = u + 100 WHERE k > 8 RETURNING k) SELECT k FROM t WHERE u > 7 AND EXISTS (TABLE u);
WITH d AS (DELETE FROM t WHERE k > 100 RETURNING *) INSERT INTO log SELECT k, 'moved' FROM d RETURNING k;
WITH d AS (DELETE FROM t WHERE k = 8 RETURNING *) INSERT INTO t SELECT k, 0, u FROM d;
WITH d AS (DELETE FROM t WHERE k = 8) INSERT INTO t VALUES (8, 0, 8);
-- A row is changed once.
WITH u AS (UPDATE t SET v = 1 WHERE k = 1 RETURNING k) UPDATE t SET v = 2 WHERE k IN (SELECT k FROM u) OR k = 2;
WITH u AS (UPDATE t SET v = 3 WHERE k = 3) UPDATE t SET v = 4 WHERE k = 3;
WITH a AS (UPDATE t SET v = 5 WHERE k = 4), b AS (DELETE FROM t WHERE k = 4) SELECT 1;
WITH u AS (UPDATE t SET v = 6 WHERE k = 5 RETURNING k) INSERT INTO t SELECT k, 0, 0 FROM u ON CONFLICT (k) DO UPDATE SET v = 7;
SELECT * FROM t;
-- Parts that only other parts read.
WITH done AS (UPDATE t SET v = 99 WHERE k = 6 RETURNING k), ids AS (SELECT k FROM done), noted AS (INSERT INTO log SELECT k, 'done' FROM ids ON CONFLICT (k) DO UPDATE SET note = excluded.note), next AS (UPDATE t SET v = 100 WHERE k IN (SELECT k + 1 FROM ids)) SELECT k FROM done;
WITH RECURSIVE n (k) AS (SELECT 200 UNION ALL SELECT k + 1 FROM n WHERE k < 202), i AS (INSERT INTO log SELECT k FROM n RETURNING k) SELECT a.k, b.k FROM i a JOIN i b ON a.k = b.k + 1;
WITH l AS (SELECT k FROM t WHERE v > 90 ORDER BY k LIMIT 1 FOR UPDATE SKIP LOCKED) UPDATE t SET v = 0 FROM l WHERE t.k = l.k RETURNING t.*;
CREATE FUNCTION archive(m int) RETURNS bigint LANGUAGE plpgsql AS $$ DECLARE n bigint; BEGIN WITH d AS (DELETE FROM log WHERE k >= m RETURNING k) SELECT count(*) INTO n FROM d; RETURN n; END $$;
SELECT archive(201);
-- An error undoes all parts.
WITH a AS (INSERT INTO log VALUES (300) RETURNING k), b AS (INSERT INTO log VALUES (300)) SELECT * FROM a;
SELECT * FROM t;
SELECT * FROM log;
WITH i AS (INSERT INTO log VALUES (400)) SELECT * FROM i;
SELECT * FROM (WITH i AS (INSERT INTO log VALUES (400) RETURNING k) SELECT * FROM i) s;
WITH i (a, b) AS (INSERT INTO log VALUES (400) RETURNING k) SELECT 1;
SELECT * FROM (DELETE FROM log RETURNING k) s;
-- Foreign keys are checked when all parts have run.
CREATE TABLE child (k int PRIMARY KEY, parent int REFERENCES log);
WITH p AS (INSERT INTO log VALUES (500) RETURNING k) INSERT INTO child SELECT 1, k FROM p;
WITH p AS (INSERT INTO log VALUES (501)) INSERT INTO child VALUES (2, 501);
WITH p AS (DELETE FROM log WHERE k = 500 RETURNING k) DELETE FROM child WHERE parent IN (TABLE p);
WITH p AS (DELETE FROM log WHERE k = 501) SELECT 1;
-- A part finds keys of other partitions, or none.
CREATE TABLE flow (k int PRIMARY KEY, waiters int[], woken int DEFAULT 0);
INSERT INTO flow VALUES (1, '{2,3}'), (2, NULL), (3, '{}');
WITH ended AS (UPDATE flow SET waiters = waiters WHERE k = 1 RETURNING waiters) UPDATE flow SET woken = woken + 1 WHERE k IN (SELECT unnest(waiters) FROM ended) RETURNING k;
WITH ended AS (UPDATE flow SET woken = 9 WHERE k = 2 RETURNING waiters) UPDATE flow SET woken = woken + 1 WHERE k IN (SELECT unnest(waiters) FROM ended) RETURNING k;
UPDATE flow SET woken = (SELECT sum(woken) FROM flow WHERE k IN (SELECT generate_series(2, 3))) WHERE k = 1;
SELECT * FROM flow;
