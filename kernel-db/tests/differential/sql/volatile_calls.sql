-- A volatile call runs once for each time that it is written and reached.
CREATE TABLE log (n int);
CREATE TABLE t (id int PRIMARY KEY);
INSERT INTO t SELECT generate_series(1, 20);
CREATE FUNCTION bump(i int) RETURNS int LANGUAGE plpgsql AS $$ BEGIN INSERT INTO log VALUES (i); RETURN i; END $$;
CREATE FUNCTION calls() RETURNS bigint LANGUAGE sql AS 'WITH gone AS (DELETE FROM log RETURNING 1) SELECT count(*) FROM gone';

-- Equal aggregates and window calls
SELECT sum(bump(id)), sum(bump(id)) FROM t;
SELECT calls();
SELECT sum(bump(id)) FROM t HAVING sum(bump(id)) > 0;
SELECT calls();
SELECT DISTINCT sum(bump(id)) FROM t GROUP BY id % 2 ORDER BY sum(bump(id));
SELECT calls();
SELECT sum(bump(id)), sum(bump(id)) + 1 FROM t GROUP BY id % 2 ORDER BY sum(bump(id)) + 1;
SELECT calls();
SELECT count(*) FILTER (WHERE bump(id) > 3), count(*) FILTER (WHERE bump(id) > 3) FROM t;
SELECT calls();
SELECT (SELECT sum(bump(id))), (SELECT sum(bump(id))) FROM t;
SELECT calls();
SELECT sum((SELECT bump(id))), sum((SELECT bump(id))) FROM t;
SELECT calls();
SELECT sum(bump(id)) OVER (), sum(bump(id)) OVER () FROM t;
SELECT calls();
SELECT sum(bump(id)), rank() OVER (ORDER BY sum(bump(id))) FROM t GROUP BY id % 2;
SELECT calls();
SELECT sum(random()) = sum(random()), sum(sum(random())) OVER () = sum(sum(random())) OVER () FROM t;
SELECT sum(id * 1.0), sum(id * 1.00), min(id * '-0'::float8), min(id * '0'::float8) FROM t;
SELECT id + 'NaN'::float8 FROM t GROUP BY id + 'NaN'::float8;
SELECT id FROM t WHERE bump(id) > 1 AND id <> 2;
SELECT calls();

-- WITH queries
WITH w AS MATERIALIZED (SELECT bump(5) n) SELECT id FROM t WHERE EXISTS (SELECT FROM w WHERE w.n = t.id);
SELECT calls();
WITH w AS (SELECT bump(5) n) SELECT id, (SELECT n + id FROM w) FROM t;
SELECT calls();
WITH w AS (SELECT bump(5) n) SELECT count(*) FROM t, LATERAL (SELECT n FROM w WHERE n < t.id) x;
SELECT calls();
WITH a AS (SELECT bump(5) n), b AS (SELECT n FROM a) SELECT id FROM t WHERE id IN (SELECT n FROM b WHERE n >= t.id);
SELECT calls();
WITH RECURSIVE w AS (SELECT bump(1) n), r (i) AS (SELECT 1 UNION ALL SELECT i + n FROM r, w WHERE i < 9) SELECT count(*) FROM r;
SELECT calls();
SELECT (WITH w AS (SELECT bump(id) n) SELECT n FROM w) FROM t;
SELECT calls();
SELECT (WITH w AS (SELECT bump(1) n) SELECT n + id FROM w) FROM t;
SELECT calls();
WITH w AS (SELECT bump(id) n FROM t) SELECT count(*) FROM (SELECT n FROM w LIMIT 2) x;
SELECT calls();
WITH w AS (SELECT id, bump(id) n FROM t) SELECT id FROM w WHERE id = 3;
SELECT calls();
WITH w AS (SELECT bump(5) n) SELECT (SELECT n FROM w) BETWEEN 1 AND 9;
SELECT calls();
WITH w AS MATERIALIZED (SELECT clock_timestamp() r, pg_sleep(0.002)) SELECT a.r = b.r FROM w a, w b;
WITH w AS (SELECT id FROM t ORDER BY random() LIMIT 10) DELETE FROM t WHERE EXISTS (SELECT FROM w WHERE w.id = t.id);
-- Equal volatile keys of GROUP BY are different keys.
CREATE SEQUENCE twice;
SELECT nextval('twice') AS a, nextval('twice') AS b FROM generate_series(1, 2) GROUP BY 1, 2 ORDER BY 1;
