-- The type tid, and the columns ctid, tableoid and xmax.
SELECT '(1,2)'::tid, '(4294967295,65535)'::tid, '(-1,0)'::tid, '(1,2)'::tid < '(1,10)', NULL::tid, '{"(0,1)",NULL}'::tid[];
SELECT '(1,65536)'::tid;
SELECT '(1,2,03)'::tid;
SELECT '1'::tid;
CREATE TABLE t (k bigint PRIMARY KEY, v int);
CREATE TABLE pair (a text, b numeric, v int, PRIMARY KEY (a, b));
CREATE TABLE heap (v int, note text);
CREATE TABLE odd (k interval PRIMARY KEY);
INSERT INTO t SELECT g, g FROM generate_series(-2, 20) g;
INSERT INTO t VALUES (2147483648, NULL), (4398046511103, NULL), (4398046511104, NULL);
INSERT INTO pair SELECT 'a' || g % 3, g / 2.0, g FROM generate_series(1, 20) g;
INSERT INTO heap SELECT g % 5, NULL FROM generate_series(1, 20) g;
INSERT INTO odd VALUES ('1 day'), ('2 days');
SELECT count(DISTINCT ctid), pg_typeof(min(ctid)), min(tableoid)::regclass FROM t WHERE ctid BETWEEN '(0,0)' AND '(4294967295,0)';
SELECT count(*) FROM t a WHERE k = (SELECT k FROM t WHERE ctid = a.ctid::text::tid);
SELECT count(*) FROM pair p WHERE v = (SELECT v FROM pair WHERE ctid = p.ctid::text::tid);
SELECT count(t.ctid), count(t.tableoid), count(*) FROM pair LEFT JOIN t ON t.k = pair.v * 2;
SELECT count(*) FROM t WHERE ctid IN (NULL, '(999,1)');
DELETE FROM odd WHERE ctid = (SELECT ctid FROM odd ORDER BY k LIMIT 1) RETURNING k;

-- Batches
DELETE FROM t WHERE ctid IN (SELECT ctid FROM t ORDER BY k LIMIT 3 FOR UPDATE SKIP LOCKED) RETURNING k;
DELETE FROM pair WHERE ctid = ANY (ARRAY(SELECT ctid FROM pair ORDER BY v LIMIT 3)) RETURNING v;
WITH batch AS (SELECT ctid FROM pair ORDER BY v LIMIT 4 FOR UPDATE) DELETE FROM pair USING batch WHERE pair.ctid = batch.ctid RETURNING v;
WITH batch AS (SELECT ctid FROM pair ORDER BY v DESC LIMIT 4) UPDATE pair SET v = v + 1 FROM batch WHERE pair.ctid = batch.ctid RETURNING v;
WITH batch AS (SELECT ctid FROM t WHERE k < 3) SELECT (SELECT count(*) FROM t WHERE ctid = batch.ctid) FROM batch;
UPDATE t SET v = v WHERE ctid = (SELECT ctid FROM t ORDER BY random() LIMIT 1);
UPDATE heap SET v = v WHERE ctid IN (SELECT ctid FROM heap ORDER BY random() LIMIT 7 FOR UPDATE);
-- Duplicates
DELETE FROM heap WHERE ctid NOT IN (SELECT min(ctid) FROM heap GROUP BY v);
INSERT INTO heap SELECT g % 5 FROM generate_series(1, 15) g;
DELETE FROM heap WHERE ctid IN (SELECT ctid FROM (SELECT ctid, row_number() OVER (PARTITION BY v ORDER BY ctid) n FROM heap) s WHERE n > 3);
DELETE FROM heap a USING heap b WHERE a.ctid < b.ctid AND a.v = b.v;
SELECT * FROM heap ORDER BY v;

-- A saved ctid finds neither an updated row nor a new row with the same key.
CREATE TABLE saved AS SELECT ctid AS id FROM t WHERE k < 5;
UPDATE t SET v = 100 WHERE k = 1;
DELETE FROM t WHERE k = 2;
INSERT INTO t VALUES (2, 200);
WITH new AS (UPDATE t SET v = 300 WHERE k = 3 RETURNING ctid) INSERT INTO saved SELECT * FROM new;
ALTER TABLE t ADD note text;
SELECT k FROM t WHERE ctid IN (SELECT id FROM saved) ORDER BY k;
SELECT k FROM t JOIN (SELECT id FROM saved LIMIT 9) s ON t.ctid = id ORDER BY k;
SELECT k FROM t WHERE ctid = ANY ((SELECT array_agg(id) FROM saved)::tid[]) ORDER BY k;
DO $$
DECLARE r record; one tid; several tid[];
BEGIN
  INSERT INTO heap VALUES (7) RETURNING ctid INTO one;
  UPDATE heap SET v = 8 WHERE ctid = one;
  FOR r IN SELECT ctid, v FROM heap LOOP UPDATE heap SET note = r.v WHERE ctid = r.ctid; END LOOP;
  several := ARRAY(SELECT ctid FROM pair WHERE v < 15);
  EXECUTE format('DELETE FROM pair WHERE ctid IN (%L, %L)', several[1], several[2]);
  DELETE FROM pair WHERE ctid = ANY (several[3:]);
END $$;
SELECT *, (SELECT count(*) FROM pair) FROM heap ORDER BY v;
CREATE VIEW located AS SELECT ctid AS id, k FROM t;
SELECT count(DISTINCT id) FROM located;
SELECT ctid FROM located;
SELECT s.ctid FROM (SELECT * FROM t) s;
SELECT ctid FROM t, pair;
CREATE INDEX ON t ((ctid::text));

-- xmax
INSERT INTO t VALUES (1, 1), (50, 1) ON CONFLICT (k) DO UPDATE SET v = excluded.v RETURNING *, (xmax = 0) AS inserted;
INSERT INTO t VALUES (51, 1) ON CONFLICT (k) DO UPDATE SET v = 2 RETURNING t.xmax <> 0, xmax::text::int > 0, xmax::text = '0';
INSERT INTO t VALUES (51, 1) ON CONFLICT (k) DO UPDATE SET v = 2 RETURNING t.xmax <> 0, xmax::text::int > 0, xmax::text = '0';
INSERT INTO t VALUES (51, 1), (52, 1) ON CONFLICT (k) DO UPDATE SET v = (SELECT 3) RETURNING k, CASE WHEN xmax = '0' THEN 'new' ELSE 'old' END;
INSERT INTO t VALUES (52, 1), (53, 1) ON CONFLICT DO NOTHING RETURNING k, xmax = 0;
INSERT INTO heap VALUES (9) RETURNING xmax = 0, heap;
INSERT INTO t VALUES (54, 1);
WITH put AS (INSERT INTO t SELECT generate_series(54, 56) ON CONFLICT (k) DO UPDATE SET v = 0 RETURNING xmax = 0 AS new) SELECT count(*) FILTER (WHERE new) FROM put;
