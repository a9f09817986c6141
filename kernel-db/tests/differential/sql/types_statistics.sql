CREATE TABLE s (k int PRIMARY KEY, g text, i int, n numeric, f float8, d interval);
INSERT INTO s VALUES (1, 'a', 1, 1.5, 0.5, '1 hour'), (2, 'a', 6, 2.25, 2, '1 day'), (3, 'a', 6, -7, 8, '3 days'), (4, 'b', 12, 100, 4, NULL), (5, 'c', NULL, NULL, NULL, NULL), (6, 'a', 3, 0.001, 1.5, '0');
SELECT g, variance(i), var_pop(i), stddev(i), stddev_pop(i), var_samp(n), stddev_samp(n), stddev_pop(n) FROM s GROUP BY g;
SELECT g, variance(f ORDER BY k), var_pop(f ORDER BY k), stddev(f ORDER BY k), stddev(DISTINCT i) FROM s GROUP BY g;
SELECT g, corr(f, i ORDER BY k), covar_pop(f, i ORDER BY k), covar_samp(f, i ORDER BY k), regr_count(f, i), regr_avgx(f, i), regr_avgy(f, i) FROM s GROUP BY g;
SELECT g, regr_slope(f, i ORDER BY k), regr_intercept(f, i ORDER BY k), regr_r2(f, i ORDER BY k), regr_sxx(f, i ORDER BY k), regr_syy(f, i ORDER BY k), regr_sxy(f, i ORDER BY k) FROM s GROUP BY g;
SELECT stddev(i), regr_count(f, i), bit_or(i), mode() WITHIN GROUP (ORDER BY i) FROM s WHERE false;
SELECT k, stddev(i) OVER (ORDER BY k ROWS 1 PRECEDING), bit_xor(i) OVER (ORDER BY k) FROM s ORDER BY k;
SELECT var_pop(x), stddev(x) FROM unnest('{1,inf}'::float8[]) x;
SELECT var_pop(x) FROM unnest('{1e200,-1e200}'::float8[]) x;
SELECT bit_and(i), bit_or(i), bit_xor(i::int8), pg_typeof(bit_or(i::int2)) FROM s;
SELECT stddev(g) FROM s;
-- Ordered-set aggregates.
SELECT g, percentile_cont(0.5) WITHIN GROUP (ORDER BY i), percentile_disc(0.5) WITHIN GROUP (ORDER BY n), mode() WITHIN GROUP (ORDER BY i) FROM s GROUP BY g;
SELECT percentile_cont(0.9) WITHIN GROUP (ORDER BY f DESC), percentile_cont(0.4) WITHIN GROUP (ORDER BY d), percentile_disc(0) WITHIN GROUP (ORDER BY g), mode() WITHIN GROUP (ORDER BY f DESC) FROM s;
SELECT percentile_cont(ARRAY[0.25, NULL, 1]) WITHIN GROUP (ORDER BY n), percentile_disc(ARRAY[[0.1], [0.99]]) WITHIN GROUP (ORDER BY g) FROM s;
SELECT percentile_cont(0.5) WITHIN GROUP (ORDER BY i) FILTER (WHERE k > 2), percentile_cont(NULL::float8) WITHIN GROUP (ORDER BY i) FROM s;
SELECT percentile_cont(1.5) WITHIN GROUP (ORDER BY i) FROM s;
SELECT percentile_cont(0.5) WITHIN GROUP (ORDER BY g) FROM s;
SELECT percentile_cont(0.5, i) FROM s;
SELECT sum() WITHIN GROUP (ORDER BY i) FROM s;
SELECT mode() WITHIN GROUP (ORDER BY i) OVER () FROM s;
-- differs: not built: a fraction that reads a column
SELECT percentile_cont(k / 10.0) WITHIN GROUP (ORDER BY i) FROM s GROUP BY k;
-- differs: not built: hypothetical-set aggregates
SELECT rank(3) WITHIN GROUP (ORDER BY i) FROM s;
