-- Functions that return rows in a select list.
CREATE TABLE t (k int PRIMARY KEY, n int);
INSERT INTO t VALUES (1, 2), (2, 0), (3, NULL), (4, 1);
SELECT generate_series(1, 3);
SELECT generate_series(1, 3) g;
SELECT generate_series(1, 3) + 1;
SELECT generate_series(1, 3) * 10 AS x, 'a' AS y ORDER BY x DESC LIMIT 2;
SELECT upper('x' || unnest(ARRAY['a', 'b'])) AS u;
SELECT unnest(ARRAY[k, n]) FROM t;
SELECT k, unnest(ARRAY[n, 5]) FROM t WHERE k > 1 ORDER BY 1, 2;
SELECT k, generate_series(1, o.n) FROM t JOIN t o USING (k) ORDER BY 1, 2;
SELECT t.k, generate_series(0, o.n) AS g FROM t LEFT JOIN t o ON o.k = t.n ORDER BY 1, 2;
SELECT *, generate_series(1, n) AS g FROM t WHERE k < 3 ORDER BY k, g;
SELECT DISTINCT unnest(ARRAY[k, n]) % 2 AS odd FROM t;
SELECT generate_series(1, 5) % 2 AS g, count(*) GROUP BY g ORDER BY g;
SELECT k FROM t WHERE k IN (SELECT generate_series(2, 3)) ORDER BY k;
SELECT k, ARRAY(SELECT generate_series(1, n) + k) AS more FROM t ORDER BY k;
SELECT (SELECT generate_series(1, 3) LIMIT 1) AS one, generate_series(1, 2) AS g;
SELECT generate_series(1, 2) UNION ALL SELECT generate_series(2, 3);
CREATE TABLE e (a int, b int);
INSERT INTO e SELECT generate_series(1, 3), 5;
SELECT * FROM e ORDER BY a;
SELECT a, generate_series FROM e, generate_series(1, 1) ORDER BY a;
SELECT 1 WHERE generate_series(1, 2) = 1;
SELECT count(generate_series(1, 2));
SELECT CASE WHEN true THEN generate_series(1, 2) END;
SELECT COALESCE(generate_series(1, 2), 0);
SELECT k FROM t LIMIT generate_series(1, 2);
UPDATE t SET n = generate_series(1, 2);
DELETE FROM e RETURNING generate_series(1, 2);
-- differs: not built: more than one
SELECT generate_series(1, 2), generate_series(1, 2);
-- differs: not built: more than one
SELECT generate_series(1, generate_series(1, 2));
-- differs: not built: rows made after grouping
SELECT k, count(*), unnest(ARRAY[1, 2]) FROM t GROUP BY k;
-- differs: not built: rows made after window functions
SELECT row_number() OVER (), generate_series(1, 2);
-- differs: not built: in ORDER BY alone
SELECT k FROM t ORDER BY generate_series(1, 2);
CREATE FUNCTION squares(n int) RETURNS SETOF int LANGUAGE plpgsql AS $$ BEGIN FOR i IN 1..n LOOP RETURN NEXT i * i; END LOOP; END $$;
SELECT squares(3);
SELECT squares(3) - 1 AS s;
SELECT k, squares(n) AS s FROM t WHERE n > 0 ORDER BY k, s;
CREATE FUNCTION upto(n int) RETURNS TABLE (x int) LANGUAGE sql COST 10 ROWS 5 AS $$ SELECT generate_series(1, n) $$;
SELECT upto(2);
SELECT upto(2) + 1 AS u, k FROM t ORDER BY k, u;
SELECT count(squares(2));
-- With ORDER BY, DISTINCT ON chooses its rows before the function runs, unless the function is one of the keys.
CREATE TABLE d (g int, n int);
INSERT INTO d VALUES (1, 2), (1, 3), (2, 0), (2, 1), (3, 1);
SELECT DISTINCT ON (a) a, unnest(ARRAY[1, 2]) FROM (VALUES (7)) t (a) ORDER BY a;
SELECT DISTINCT ON (g) g, generate_series(1, n) FROM d ORDER BY g, n;
SELECT DISTINCT ON (g) g, n * generate_series(1, n) FROM d ORDER BY g DESC, n DESC LIMIT 3 OFFSET 1;
SELECT DISTINCT ON (g) g, squares(n) FROM d ORDER BY g, n DESC;
SELECT DISTINCT ON (k) k, unnest(ARRAY[k, n]) FROM t ORDER BY k;
SELECT DISTINCT ON (1) 5, generate_series(1, 2) ORDER BY 1;
SELECT DISTINCT ON (g) g, generate_series(1, n) AS s FROM d ORDER BY g, s DESC;
SELECT DISTINCT ON (s) g, generate_series(1, n) AS s FROM d ORDER BY s, g;
SELECT DISTINCT ON (g) g, unnest(ARRAY[1, 2]) FROM d;
CREATE FUNCTION nothing() RETURNS SETOF void LANGUAGE sql AS 'SELECT 1';
SELECT count(*) FROM nothing();
SELECT count(*) FROM (SELECT nothing()) s;
