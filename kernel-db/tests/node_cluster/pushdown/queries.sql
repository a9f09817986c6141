-- One query on each line. After `-- plan: TEXT`, each query has TEXT in a "Pushed Down" line of its
-- plan. A query with ORDER BY has a total order.

-- plan: partial aggregate
SELECT count(*), count(a), sum(a), avg(a), sum(n), avg(n), min(s), max(a), sum(z), sum(id) FROM o
SELECT count(*), sum(a), min(s), avg(n), bool_and(a > 0) FROM o WHERE a < 0
SELECT count(*), sum(a) FROM empty
SELECT a, count(*) FROM empty GROUP BY a
SELECT cu, count(*), sum(a) FILTER (WHERE s = 's1') FROM o GROUP BY cu
SELECT s, z, a % 3, count(*) FROM o WHERE id > 500 AND id <= 10100 GROUP BY 1, 2, 3 HAVING count(*) > 4
SELECT cu, max(a) FROM o GROUP BY cu ORDER BY 2 DESC, 1 LIMIT 7
SELECT sum(CASE s WHEN 's1' THEN a WHEN 's2' THEN -a ELSE coalesce(z, 9) END), max(greatest(a, cu)) FROM o
SELECT sum(1 / (a - 8)) FROM o
SELECT min(f), max(f), sum(n), avg(n), bool_or(b), bool_and(b), min(t), max(d), sum(i), avg(i), max(v) FROM typed
SELECT p, sum(n), avg(n), avg(i), min(r), max(m), bool_or(b) FROM typed WHERE id <> 1004 GROUP BY p
SELECT b, y, r, count(*) FROM typed GROUP BY 1, 2, 3
SELECT j, u, m, f, count(*) FROM typed GROUP BY 1, 2, 3, 4
SELECT count(*) FROM typed GROUP BY n
SELECT count(*) FROM typed GROUP BY i
SELECT date_trunc('month', t), extract(hour FROM t), max(t::text), min(t::date) FROM typed GROUP BY 1, 2
SELECT (SELECT count(*) FROM o), (SELECT max(region) FROM c)

-- plan: columns
SELECT region, count(*), sum(a) FROM o JOIN c ON c.id = cu GROUP BY 1 ORDER BY 1
SELECT region, count(*), sum(a) FROM o LEFT JOIN c ON c.id = cu AND a > 300 GROUP BY 1 ORDER BY 1
SELECT region, count(*), sum(a) FROM c JOIN o ON c.id = cu WHERE region > 'r1' GROUP BY 1 ORDER BY 1
SELECT count(*), sum(a) FROM o LEFT JOIN c ON c.id = cu WHERE c.id IS NULL
SELECT count(*), count(e.id) FROM o LEFT JOIN empty e ON e.a = o.a
SELECT m, region, count(*) FROM o JOIN typed t ON t.p = o.a JOIN c ON c.id = t.id GROUP BY 1, 2 ORDER BY 1, 2
SELECT count(*), sum(y.a) FROM o x JOIN o y ON y.id = x.a

-- plan: top-N
SELECT id, a FROM o WHERE s = 's2' ORDER BY a DESC, id LIMIT 10 OFFSET 20
SELECT id, z FROM o ORDER BY a NULLS FIRST, z DESC NULLS LAST, pad LIMIT 30
SELECT id, 1 / (a - 8) FROM o ORDER BY a, id LIMIT 3
SELECT id FROM o ORDER BY n DESC, id LIMIT 3000
SELECT id FROM o WHERE a < 0 ORDER BY a LIMIT 1
SELECT * FROM typed ORDER BY f DESC, i, id LIMIT 50
SELECT id FROM typed ORDER BY m DESC, r, y DESC, n, v, id LIMIT 200
SELECT id FROM typed ORDER BY j DESC NULLS LAST, u, b, d DESC, id LIMIT 200

-- plan: filter
SELECT id, n, z FROM o WHERE a BETWEEN 10 AND 20 OR cu IS NULL
SELECT id FROM o WHERE pad LIKE 'a%' AND s NOT IN ('s1', 's3') AND z IS DISTINCT FROM 2
SELECT id FROM o WHERE a = ANY ('{1,2,NULL}') AND cu IN (SELECT id FROM c WHERE region = 'r1')
SELECT id FROM o WHERE 1 / (a - 8) > 0
SELECT id FROM o WHERE a <> 8 AND 100 / (a - 8) > 20
SELECT * FROM typed WHERE j ->> 'k' = '1' AND r[2] > 0 AND b IS NOT TRUE AND t < now()
SELECT id FROM typed WHERE m > 'sad' AND t::date = d + 3
SELECT o.id, region FROM o LEFT JOIN c ON c.id = cu AND region < 'r4' WHERE a < 30
SELECT c.id, o.id FROM c LEFT JOIN o ON cu = c.id AND a < 5

-- plan: columns
SELECT sum(f), avg(f), count(DISTINCT d) FROM typed WHERE id < 1000
SELECT s, z, count(*) FROM o GROUP BY ROLLUP (s, z)
SELECT c.id, o.id FROM o RIGHT JOIN c ON cu = c.id AND a < 5
SELECT a FROM o WHERE cu > 9 ORDER BY a FETCH FIRST 3 ROWS WITH TIES
SELECT DISTINCT ON (s) s, id FROM o WHERE cu > 9 ORDER BY s, a DESC, id LIMIT 3
