-- One repeatable statement per line: hot rows, large values, a queue, and range deletions.
UPDATE t SET v = v || 'x' WHERE k % 35 = 0;
CREATE TABLE IF NOT EXISTS q (k int4 PRIMARY KEY, v text);
INSERT INTO q SELECT * FROM t WHERE k < 500 ON CONFLICT DO NOTHING;
DELETE FROM q WHERE k % 2 = 0;
TRUNCATE q;
INSERT INTO q SELECT * FROM t WHERE k < 100 ON CONFLICT DO NOTHING;
DROP TABLE IF EXISTS q;
