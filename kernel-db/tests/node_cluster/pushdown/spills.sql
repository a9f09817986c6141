-- Queries in the format of `queries.sql` that need more than 1 MiB.

-- plan: columns
SELECT id FROM o ORDER BY pad DESC
SELECT md5(string_agg(pad, '')) FROM (SELECT pad FROM o WHERE id % 50 > 0 ORDER BY a DESC NULLS LAST, n, id OFFSET 5) t
SELECT count(*), sum(k) FROM (SELECT pad, count(DISTINCT a) k FROM o GROUP BY pad) t
SELECT count(*), sum(k * g) FROM (SELECT grouping(pad, s) g, sum(a) k FROM o GROUP BY ROLLUP (pad, s)) t
SELECT count(*), sum(x.a), sum(y.a) FROM o x FULL JOIN o y ON x.pad = y.pad AND x.a > 500
SELECT x.id, y.id FROM o x LEFT JOIN o y ON x.a = y.cu AND y.pad < x.pad WHERE x.id < 40
SELECT count(*), sum(a), max(pad) FROM (SELECT a, pad, rank() OVER (PARTITION BY cu ORDER BY a DESC) r FROM o) t WHERE r <= 3
SELECT id, sum(a) OVER (PARTITION BY s ORDER BY cu), dense_rank() OVER (ORDER BY a), row_number() OVER (ORDER BY pad) FROM o ORDER BY id
SELECT id, lag(a) OVER w, sum(a) OVER (w ROWS 2 PRECEDING), ntile(3) OVER w FROM o WINDOW w AS (PARTITION BY cu ORDER BY pad) ORDER BY id
SELECT id, pad IN (SELECT pad FROM o WHERE id % 50 > 0) FROM o
SELECT id, nullif(pad, repeat(md5('7'), 4)) NOT IN (SELECT CASE WHEN id % 50 > 0 THEN pad END FROM o) FROM o
SELECT id, (pad, a::int8) IN (SELECT pad, CASE WHEN id % 40 > 0 THEN a END FROM o WHERE id % 50 > 0) FROM o WHERE id < 2000

-- plan: partial aggregate
SELECT count(*), sum(k * k) FROM (SELECT pad, sum(a) k FROM o GROUP BY pad) t
SELECT count(*), sum(k * k) FROM (SELECT repeat(md5((id % 3000)::text), 16), sum(a) k FROM o GROUP BY 1) t
