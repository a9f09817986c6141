-- Comparisons of row constructors, with and without the word ROW.
CREATE TABLE t (k int PRIMARY KEY, a int, b int);
INSERT INTO t VALUES (1, 1, NULL), (2, 1, 2), (3, 2, NULL);
SELECT ROW(1, NULL) = ROW(1, NULL), ROW(1, NULL) <> ROW(1, NULL), ROW(1, NULL) = ROW(2, NULL);
SELECT k, ROW(a, b) > ROW(1, 2), ROW(a, b) <= (1, 2), (a, b) >= ROW(1, 2), ((a, b)) < ((1, 2)) FROM t;
SELECT k, ROW(b) = ROW(b), (ROW(b)) < ROW(3) FROM t;
SELECT k, ROW(a, b) IN (ROW(1, 2), (2, 2)), ROW(a, b) NOT IN (ROW(1, 2)) FROM t;
SELECT k, ROW(a, b) BETWEEN ROW(1, 0) AND ROW(2, 5), (a, b) NOT BETWEEN (1, 0) AND (1, 5) FROM t;
SELECT k, ROW(a, b) IS DISTINCT FROM ROW('1', NULL), (a, b) IS NOT DISTINCT FROM (1.0, '2') FROM t;
SELECT ROW(1, '2') = ROW(1.0, 2);
SELECT ROW(1, 2) = ROW(1, 2, 3);
SELECT ROW(1, 2) IS DISTINCT FROM ROW(1, 2, 3);
SELECT ROW(1, 2) = ROW(1, 'a'::text);
SELECT ROW() = ROW();
SELECT ROW() IS DISTINCT FROM ROW();
-- Other records are compared as values.
SELECT ROW(ROW(1, NULL::int)) = ROW(ROW(1, NULL::int));
SELECT k, t = ROW(1, 1, NULL::int), ROW(1, 1, NULL::int) IN (t, ROW(9, 9, 9)) FROM t;
-- With subqueries.
SELECT ROW(ROW(1, 2)) IN (SELECT ROW(1, 2));
SELECT ROW(1, 2) IN (SELECT 1, 2), ROW(1, NULL) IN (SELECT 1, 2), ROW(1) IN (SELECT 1);
SELECT ROW(1, 2) IN (SELECT ROW(1, 2));
SELECT k, ROW(a, b) = ANY (SELECT 1, 2), ROW(a, b) <> ALL (SELECT 1, 2) FROM t;
SELECT k, ROW(a, b) = (SELECT 1, 2), (a, b) < (SELECT t.k, 3.5), ROW(a) >= (SELECT 2) FROM t;
SELECT ROW(1, 2) = (SELECT 1, 2 WHERE false);
SELECT ROW(1, 2) = (SELECT a, b FROM t);
SELECT ROW(1, 2) = (SELECT 1);
SELECT a, (a, count(*)) = (SELECT 1, 2) FROM t GROUP BY a;
-- differs: not built: a row with ANY or ALL of another operator
SELECT ROW(1, 2) < ANY (SELECT 1, 3);
DELETE FROM t WHERE ROW(a, b) > ROW(1, 2) AND k < 3;
UPDATE t SET (a, b) = ROW(b, a) WHERE k = 2 RETURNING *;
UPDATE t SET (a) = ROW(7) WHERE k = 2 RETURNING *;
UPDATE t SET (a, b) = ROW(1);
-- Fields of records.
CREATE FUNCTION pair(OUT p int, OUT q int) LANGUAGE plpgsql AS $$ BEGIN p := 1; q := 2; END $$;
SELECT (pair()).q, (pair()).p + 10;
SELECT (t).b FROM t;
SELECT (pair()).nothing;
SELECT (k).a FROM t;
