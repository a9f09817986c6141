-- Queries in the format of `queries.sql` that need more than 1 MiB.

SELECT id FROM (SELECT DISTINCT ON (p) id FROM (SELECT id, a, repeat(md5((id % 3000)::text), 16) p FROM o) s ORDER BY p DESC, a, id OFFSET 5 LIMIT 2900) t ORDER BY id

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
SELECT count(DISTINCT pad), count(DISTINCT a), sum(DISTINCT id % 9000), count(DISTINCT left(pad, 127)) FILTER (WHERE a > 9) FROM o
SELECT grouping(s), s, count(DISTINCT repeat(md5((id % 3000)::text), 16)), md5(string_agg(pad, '' ORDER BY a DESC, id)) FROM o GROUP BY ROLLUP (s) ORDER BY 1, 2
SELECT cu, md5(array_agg(DISTINCT repeat(md5((id % 3000)::text), 16))::text), percentile_disc(0.3) WITHIN GROUP (ORDER BY pad) FROM o GROUP BY cu ORDER BY cu
SELECT s, md5(string_agg(pad, ',')), md5(json_agg(id)::text) FROM (SELECT id, s, pad FROM o WHERE id % 50 > 0 ORDER BY id + 0 OFFSET 1) t GROUP BY s ORDER BY s
SELECT k, md5(string_agg(DISTINCT pad, '')) FROM (SELECT CASE WHEN id < 3000 THEN repeat(pad, 4) ELSE 'last' END k, repeat(pad, 2) pad FROM o) t GROUP BY k ORDER BY k DESC LIMIT 3
SELECT md5(string_agg(p, '')) FROM (SELECT DISTINCT repeat(md5((id % 3000)::text), 16) p FROM o ORDER BY 1) t
SELECT count(*), sum(length(pad)) FROM (SELECT pad FROM o UNION SELECT pad FROM o WHERE a > 500 UNION SELECT region FROM c) t
SELECT md5(p) FROM (SELECT repeat(md5((id % 3000)::text), 16) p FROM o EXCEPT ALL SELECT repeat(md5((id % 4000)::text), 16) FROM o WHERE a > 300) t ORDER BY 1
SELECT md5(p) FROM (SELECT repeat(md5((id % 3000)::text), 16) p FROM o INTERSECT ALL SELECT repeat(md5((id % 4000)::text), 16) FROM o WHERE a > 300) t ORDER BY 1
SELECT md5(p) FROM (SELECT repeat(md5((id % 6000)::text), 16) p FROM o EXCEPT SELECT repeat(md5((id % 4000)::text), 16) FROM o WHERE a > 500) t ORDER BY 1
SELECT md5(p) FROM (SELECT repeat(md5((id % 3000)::text), 16) p FROM o INTERSECT SELECT repeat(md5((id % 4000)::text), 16) FROM o WHERE a > 300) t ORDER BY 1
WITH w AS MATERIALIZED (SELECT id, a, pad, random() r FROM o) SELECT count(*), sum(x.a), max(y.pad) FROM w x JOIN w y ON x.id = y.a WHERE x.r + y.r >= 0
WITH RECURSIVE r(n, p) AS (SELECT id, repeat(md5(id::text), 16) FROM o WHERE id <= 3000 UNION SELECT (n + 2500) % 11000, repeat(md5(((n + 2500) % 11000)::text), 16) FROM r) SELECT count(*), sum(n), max(p) FROM r
SELECT id, md5(lag(pad, 700) OVER w), md5(first_value(pad) OVER w), ntile(7) OVER w, cume_dist() OVER w FROM o WINDOW w AS (ORDER BY a, id) ORDER BY id
SELECT id, md5(lead(pad) OVER w), count(pad) FILTER (WHERE a > 99) OVER (w RANGE BETWEEN 900 PRECEDING AND 5 FOLLOWING) FROM o WINDOW w AS (ORDER BY id DESC) ORDER BY id
SELECT id, md5(pad), count(*) OVER (), md5(max(pad) OVER (ORDER BY z)) FROM o ORDER BY id

-- plan: partial aggregate
SELECT count(*), sum(k * k) FROM (SELECT pad, sum(a) k FROM o GROUP BY pad) t
SELECT count(*), sum(k * k) FROM (SELECT repeat(md5((id % 3000)::text), 16), sum(a) k FROM o GROUP BY 1) t
