-- array_agg, and the query level that an aggregate belongs to.
CREATE TABLE a (k int PRIMARY KEY, x int, v varchar(5));
SELECT array_agg(x) FROM a;
INSERT INTO a VALUES (1, 5, 'b'), (2, NULL, 'a b'), (3, 1, NULL), (4, 5, 'b');
SELECT array_agg(x ORDER BY x), array_agg(x ORDER BY k DESC), array_agg(v ORDER BY v NULLS FIRST) FROM a;
SELECT array_agg(DISTINCT x), array_agg(DISTINCT x ORDER BY x DESC), array_agg(k) FILTER (WHERE k = 2) FROM a;
SELECT x, array_agg(k ORDER BY k), cardinality(array_agg(k)) FROM a GROUP BY x;
SELECT pg_typeof(array_agg(x)), pg_typeof(array_agg(v)), (array_agg(k ORDER BY k))[2], 3 = ANY (array_agg(k)) FROM a;
SELECT k, array_agg(x) OVER (ORDER BY k), array_agg(k) OVER (ORDER BY k ROWS BETWEEN 2 PRECEDING AND 1 PRECEDING) FROM a;
SELECT array_agg(NULL);
SELECT array_agg(x, k) FROM a;
-- differs: not built: arrays of several dimensions
SELECT array_agg(ARRAY[x]) FROM a;
-- differs: not built: this aggregate
SELECT stddev(DISTINCT x) FROM a;
SELECT no_such(x ORDER BY x) FROM a;
SELECT no_such(*) FROM a;
SELECT abs(DISTINCT x) FROM a;
SELECT (SELECT max((SELECT o.x))) FROM a o;
SELECT (SELECT bool_or(EXISTS (SELECT o.x))) FROM a o;
SELECT (SELECT count(*) FILTER (WHERE 1 IN (SELECT i.k FROM a i WHERE i.x = o.x))) FROM a o;
SELECT (SELECT count(1 ORDER BY o.x)) FROM a o;
SELECT (SELECT i.v FROM a i WHERE i.k = max(o.k)) FROM a o;
SELECT (SELECT max((SELECT o.k + i.k)) FROM a i) FROM a o;
SELECT (SELECT max((SELECT min(j.k) FROM a j)) + o.k) FROM a o;
SELECT (SELECT max(o.k) OVER ()) FROM a o;
SELECT (SELECT max(o.x)), count(*), (SELECT (SELECT min(o.x) + max(o.x))) FROM a o;
SELECT (SELECT count(o.k)) FROM a o WHERE false;
SELECT x, (SELECT sum(i.k + max(o.k)) FROM a i WHERE i.x = o.x) FROM a o GROUP BY x;
SELECT x FROM a o GROUP BY x HAVING EXISTS (SELECT FROM a i WHERE i.k = count(o.k) AND i.x IS NULL);
SELECT x FROM a o GROUP BY x ORDER BY (SELECT m FROM (SELECT max(o.k) AS m) s) DESC;
SELECT k, v, (SELECT max(o.x)) FROM a o GROUP BY k;
SELECT sum((SELECT max(o.k))) OVER () FROM a o GROUP BY x;
SELECT (SELECT (SELECT max(o.k + i.k)) FROM a i) FROM a o;
SELECT (SELECT max(o.k) UNION SELECT 4) AS u, 4 IN (SELECT max(o.k)) FROM a o;
SELECT k, (SELECT max(o.x)) FROM a o;
SELECT k FROM a o WHERE k = (SELECT max(o.k));
SELECT (SELECT max(o.k)) FROM a o GROUP BY 1;
SELECT sum((SELECT max(o.k))) FROM a o;
SELECT (SELECT max(o.k + min(o.k))) FROM a o;
SELECT * FROM a o, LATERAL (SELECT max(o.k)) s;
UPDATE a o SET x = (SELECT max(o.k));
-- differs: not built: rows made after grouping
SELECT generate_series(1, (SELECT max(o.k))) FROM a o;
