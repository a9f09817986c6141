-- One query on each line. Each has a batch plan, and a total order if it has an ORDER BY.

-- Groups.
SELECT count(*), count(good), sum(amount), avg(amount), min(sent), round(max(loose), 2), sum(loose), bool_or(gift) FROM item
SELECT line, gift, count(*), sum(amount * (1 - loose)), avg(good), count(DISTINCT good) FROM item GROUP BY 1, 2
SELECT count(*) FROM item GROUP BY loose
SELECT sale, sum(amount) FROM item GROUP BY sale HAVING sum(amount) > 2500 AND count(*) > 1
SELECT state, rate, min(note), max(note), count(*) FILTER (WHERE note LIKE '%a%b%') FROM sale GROUP BY 1, 2
SELECT extract(year FROM day), sum(CASE WHEN state = 'O' THEN id * 0.25 ELSE 0 END) FROM sale GROUP BY 1
SELECT sum(amount * 99999999999 * good), sum(sale * 3000000000000), max(amount / line) FROM item
SELECT count(*), sum(amount), min(good) FROM item WHERE good < 0
SELECT count(*) FROM item WHERE line <> 2 AND 10 / (line - 2) > 4 OR good IN (1, 2, NULL) OR NOT gift
SELECT count(*) FROM sale WHERE day < date '2021-01-01' + interval '3 months' AND rate * 2 >= -0.0 AND buyer > 100
SELECT state, sum(rate), string_agg(note, '' ORDER BY id) FROM sale WHERE id % 50 < 2 GROUP BY ROLLUP (state)
SELECT DISTINCT line, gift FROM item WHERE sent > '2020-06-01'

-- Joins.
SELECT l.name, count(*), sum(amount) FROM item, sale s, buyer b, land l WHERE sale = s.id AND buyer = b.id AND land = l.id AND zone = 1 GROUP BY 1
SELECT s.id, day, sum(amount) t FROM buyer b JOIN sale s ON buyer = b.id JOIN item ON sale = s.id WHERE credit > 300 AND sent > day + 7 GROUP BY 1, 2 ORDER BY t DESC, 1 LIMIT 9
SELECT n, count(*) FROM (SELECT b.id, count(s.id) n FROM buyer b LEFT JOIN sale s ON buyer = b.id AND note NOT LIKE '%a%' GROUP BY 1) t GROUP BY n
SELECT count(*), count(b.id), count(l.id) FROM sale LEFT JOIN buyer b ON b.id = buyer AND rate > 0 LEFT JOIN land l ON l.id = land WHERE zone IS NULL
SELECT count(*) FROM sale s, item WHERE (sale = s.id AND state = 'O' AND good < 50) OR (s.id = sale AND state = 'F' AND amount > 900)
SELECT a.name, b.name, count(*) FROM land a, land b, buyer x, buyer y, sale WHERE x.land = a.id AND y.land = b.id AND x.id = buyer AND y.id = sale.id AND (a.zone = 0 AND b.zone = 1 OR a.zone = 2 AND b.zone = 0) GROUP BY 1, 2
SELECT count(*) FROM item a JOIN buyer b ON a.loose = b.credit
SELECT count(*) FROM buyer a JOIN buyer b ON a.name = b.name JOIN sale ON buyer = a.id WHERE a.id < b.id
SELECT count(*), sum(z) FROM sale JOIN (SELECT g, 7 z FROM generate_series(1, 99) g) t ON g = buyer, land WHERE zone > rate
SELECT s.id, line, name FROM item JOIN sale s ON s.id = sale JOIN buyer b ON b.id = buyer WHERE good IN (7, 8) ORDER BY sale, line
SELECT s.id, rank() OVER (ORDER BY amount DESC) FROM sale s JOIN item ON sale = s.id WHERE buyer = 31 AND line = 1
SELECT count(*), count(one) FROM sale LEFT JOIN (SELECT id, 1 one FROM buyer WHERE credit > 0) b ON b.id = buyer

-- Subqueries.
SELECT state, count(*) FROM sale s WHERE EXISTS (SELECT FROM item WHERE sale = s.id AND sent > day + 10) GROUP BY 1
SELECT count(*) FROM item a WHERE EXISTS (SELECT FROM item b WHERE b.sale = a.sale AND b.good <> a.good) AND NOT EXISTS (SELECT FROM item c WHERE c.sale = a.sale AND c.amount > a.amount)
SELECT count(*) FROM sale s WHERE rate > 1 OR EXISTS (SELECT FROM buyer b WHERE b.id = buyer AND credit < 0)
SELECT count(*) FROM buyer WHERE id NOT IN (SELECT buyer FROM sale WHERE buyer IS NOT NULL)
SELECT count(*) FROM buyer WHERE id NOT IN (SELECT buyer FROM sale)
SELECT count(*) FROM sale WHERE buyer NOT IN (SELECT id FROM buyer WHERE id < 0)
SELECT buyer IN (SELECT land FROM buyer), count(*) FROM sale GROUP BY 1
SELECT id FROM sale WHERE id IN (SELECT sale FROM item GROUP BY sale HAVING sum(amount) > 2800)
SELECT count(*) FROM item WHERE (sale, line) IN (SELECT id, buyer FROM sale)
SELECT count(*) FROM sale s WHERE buyer IN (SELECT good FROM item WHERE sale = s.id + 1)
SELECT sum(amount) FROM item a, sale s WHERE s.id = sale AND buyer < 9 AND amount < (SELECT 0.5 * avg(amount) FROM item WHERE good = a.good)
SELECT id FROM sale s WHERE (SELECT count(*) + 1 FROM item WHERE sale = s.id AND good > 20) = 1
SELECT count(*) FROM sale WHERE (SELECT coalesce(land, 99) FROM buyer b WHERE b.id = buyer) > 10
SELECT count(*) FROM sale WHERE id > (SELECT avg(sale) FROM item) AND buyer IN (SELECT id FROM buyer ORDER BY credit, id LIMIT 20)

-- Conditions on computed columns.
SELECT id, label FROM (SELECT id, state || '/' || id AS label, coalesce(note, 'none') AS note, coalesce(buyer, id % 7, 1) AS who FROM sale) t WHERE starts_with(note, 'n') AND who < 9 AND label <> 'O/3'
SELECT a FROM (SELECT a, b + 1 AS b FROM (SELECT sale * 2 AS a, good - line AS b FROM item) x) y WHERE b > 400 AND a % 3 = 0 AND b < 490 AND a > 9 AND a + b <> 1000
SELECT sum(least(good, line * 99, NULL)), sum(greatest(good, sale, 700)), count(least(good, NULL)), max(least(sent, date '2021-01-01')), sum(greatest(amount, loose)) FROM item

-- Windows.
SELECT sale, line, row_number() OVER w, rank() OVER (PARTITION BY line ORDER BY good DESC), lag(amount, 2, 0) OVER w, lead(sent) OVER w, ntile(7) OVER w FROM item WINDOW w AS (PARTITION BY gift ORDER BY sent, sale, line)
SELECT id, dense_rank() OVER w, percent_rank() OVER w, cume_dist() OVER w, count(buyer) OVER w, max(day) FILTER (WHERE rate > 0) OVER w, sum(id) OVER () FROM sale WINDOW w AS (PARTITION BY state ORDER BY note NULLS FIRST, rate DESC)
SELECT sale, line, sum(good) OVER w, avg(good) FILTER (WHERE gift) OVER w, count(good) OVER w, min(amount) OVER w, first_value(loose) OVER w, last_value(good) OVER w, nth_value(sent, 2) OVER w FROM item WINDOW w AS (PARTITION BY sale % 3 ORDER BY sale, line ROWS BETWEEN 3 PRECEDING AND 2 FOLLOWING)
SELECT id, sum(buyer) OVER (ORDER BY day RANGE BETWEEN interval '9 days' PRECEDING AND interval '2 days' PRECEDING), count(*) OVER (ORDER BY buyer GROUPS BETWEEN 1 PRECEDING AND 1 FOLLOWING EXCLUDE TIES), sum(buyer) OVER (ORDER BY id ROWS BETWEEN 1 FOLLOWING AND UNBOUNDED FOLLOWING) FROM sale
SELECT name, sum(amount), rank() OVER (ORDER BY sum(amount) DESC) FROM item JOIN sale s ON s.id = sale JOIN buyer b ON b.id = buyer GROUP BY name HAVING count(*) > 20 ORDER BY 3, 1 LIMIT 30
SELECT good, sum(count(*)) OVER (ORDER BY good) FROM item GROUP BY good
SELECT buyer, id FROM (SELECT buyer, id, row_number() OVER (PARTITION BY buyer ORDER BY day DESC, id) AS n FROM sale) t WHERE n <= 2
SELECT b.id, sum(n) FROM buyer b JOIN (SELECT buyer, rank() OVER (ORDER BY day) AS n FROM sale) t ON buyer = b.id WHERE credit < -60 GROUP BY 1
SELECT id, count(*) OVER (), lag(id) OVER (ORDER BY id) FROM sale WHERE id + 1 < 0

-- Percentiles.
SELECT percentile_cont(ARRAY[0.5, 0.99]) WITHIN GROUP (ORDER BY sent::timestamp - timestamp '2020-06-01 03:00'), mode() WITHIN GROUP (ORDER BY good), count(*) FROM item
SELECT line, gift, percentile_cont(0.25) WITHIN GROUP (ORDER BY amount), percentile_cont(0.75) WITHIN GROUP (ORDER BY amount DESC), percentile_disc(0.5) WITHIN GROUP (ORDER BY good) FILTER (WHERE sale % 3 = 0 AND line > 1), sum(good) FROM item GROUP BY 1, 2
SELECT buyer, percentile_disc(ARRAY[0, 0.3, NULL, 1]) WITHIN GROUP (ORDER BY note DESC), mode() WITHIN GROUP (ORDER BY state DESC), avg(rate) FROM sale GROUP BY 1
SELECT percentile_disc(0.5) WITHIN GROUP (ORDER BY good), mode() WITHIN GROUP (ORDER BY good) FROM item WHERE good + 1 < 0

-- UNION ALL in FROM.
SELECT name, kind, count(*), sum(v) FROM (SELECT buyer AS who, 's' AS kind, id AS v FROM sale UNION ALL SELECT good, 'i', amount FROM item UNION ALL SELECT id, NULL, credit FROM buyer) u JOIN buyer b ON b.id = who WHERE credit < -60 GROUP BY 1, 2
SELECT b.id, u.n, u.label FROM buyer b LEFT JOIN (SELECT buyer, count(*) AS n, 'sales' AS label FROM sale GROUP BY 1 UNION ALL (SELECT good, sale, NULL FROM item ORDER BY sale, line LIMIT 70) UNION ALL VALUES (3, 4, 'listed')) u ON u.buyer = b.id AND u.n > 3
SELECT count(*), count(t), min(t) FROM (SELECT name::text AS t FROM land UNION ALL (SELECT note FROM sale UNION SELECT name FROM buyer) UNION ALL SELECT note FROM sale WHERE id + 1 < 0) u
SELECT k, count(*) FROM (SELECT id AS k FROM land UNION ALL SELECT buyer FROM sale) u WHERE k NOT IN (SELECT id FROM buyer WHERE credit > 0) OR k IS NULL GROUP BY 1
SELECT id FROM buyer b WHERE EXISTS (SELECT FROM (SELECT buyer, id FROM sale UNION ALL SELECT good, sale FROM item) u WHERE u.buyer = b.id AND u.id % 50 = 0)
