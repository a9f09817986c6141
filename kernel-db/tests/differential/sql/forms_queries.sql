-- Less common forms of queries, and the results at their edges.
CREATE TABLE c (k int PRIMARY KEY, v text);
INSERT INTO c VALUES (1, 'one'), (2, 'two'), (3, NULL);
CREATE TABLE a (k int PRIMARY KEY, w int);
INSERT INTO a VALUES (2, 20), (4, 40);
CREATE TABLE u (k int PRIMARY KEY, v text);

-- Entries of the select list that a grouping set leaves out.
SELECT 'all' AS x, g FROM generate_series(1, 1) g GROUP BY ROLLUP (x, g);
SELECT 'all' AS x, 'all' AS y, 1, k FROM c GROUP BY CUBE (1, 4);
SELECT 1 AS x, 1 AS y, 1 + k AS z FROM c GROUP BY ROLLUP (x, k);
SELECT 1 AS x, 1 AS y, grouping(1) FROM c GROUP BY GROUPING SETS (x, y);
SELECT k AS x, k AS y FROM c GROUP BY GROUPING SETS (x, y);
SELECT k AS x, k AS y FROM c GROUP BY GROUPING SETS (y, k);
SELECT k AS x, k AS y, count(*) FROM c GROUP BY x, y;
SELECT 'a'::text, count(*), sum(1) OVER (PARTITION BY 1) FROM c GROUP BY ROLLUP ('a'::text);
SELECT sum(n) FROM (SELECT 'all' AS x, count(*) n FROM c GROUP BY ROLLUP (x)) s WHERE x = 'all';
SELECT 'all' AS x FROM c GROUP BY ROLLUP (x) UNION ALL SELECT 'other';
CREATE FUNCTION labelled(label text) RETURNS TABLE (x text, n int8) LANGUAGE sql AS 'SELECT $1, count(*) FROM c GROUP BY ROLLUP (1)';
SELECT * FROM labelled('all');

-- Frames with infinite offsets, and offsets that begin with a string.
CREATE TABLE f (id int PRIMARY KEY, f float8, r float4, n numeric, d date);
INSERT INTO f SELECT id, x::float8, x::float4, x::numeric, date '2020-01-01' + 200 * id FROM unnest('{-inf,-inf,1,2,inf,inf,NaN,NULL}'::text[]) WITH ORDINALITY AS t (x, o), LATERAL (SELECT o::int) i (id);
SELECT id, count(*) OVER (ORDER BY f RANGE BETWEEN 'inf' PRECEDING AND 'inf' FOLLOWING), count(*) OVER (ORDER BY n DESC RANGE BETWEEN 'inf' PRECEDING AND 'inf' FOLLOWING) FROM f;
SELECT id, count(*) OVER (ORDER BY n RANGE BETWEEN 'inf' PRECEDING AND 'inf' PRECEDING), count(*) OVER (ORDER BY r DESC RANGE BETWEEN 'inf' PRECEDING AND 'inf' PRECEDING) FROM f;
SELECT id, count(*) OVER (ORDER BY r RANGE BETWEEN 'inf' FOLLOWING AND 'inf' FOLLOWING), count(*) OVER (ORDER BY f DESC RANGE BETWEEN 'inf' FOLLOWING AND 'inf' FOLLOWING) FROM f;
SELECT count(*) OVER (ORDER BY f RANGE 'NaN' PRECEDING) FROM f;
SELECT count(*) OVER (ORDER BY n RANGE 'NaN' PRECEDING) FROM f;
SELECT id, count(*) OVER (ORDER BY d RANGE BETWEEN '1 year'::interval PRECEDING AND CURRENT ROW) FROM f;
SELECT id, count(*) OVER (ORDER BY d RANGE BETWEEN '1 year' PRECEDING AND '1 year'::interval * (1 + 1) FOLLOWING EXCLUDE CURRENT ROW) FROM f;
SELECT id, count(*) OVER (ORDER BY id ROWS '2'::int PRECEDING) FROM f;
CREATE VIEW framed AS SELECT id, count(*) OVER (ORDER BY d RANGE '1 year'::interval PRECEDING) FROM f;
SELECT * FROM framed;

-- A clause straight after the select list.
INSERT INTO u SELECT 1 ON CONFLICT DO NOTHING;
INSERT INTO u SELECT 1, upper('x') ON CONFLICT (k) DO UPDATE SET v = excluded.v RETURNING *;
SELECT 1 FOR UPDATE;
SELECT 1 FOR KEY SHARE;
SELECT rank() OVER w WINDOW w AS ();

-- TABLE as a query.
INSERT INTO u TABLE a;
INSERT INTO public.u AS t TABLE ONLY c ON CONFLICT DO NOTHING RETURNING t.k;
WITH w AS (SELECT 9, 'nine') INSERT INTO u TABLE w;
TABLE u;
DO $$ DECLARE line text; BEGIN
    EXECUTE 'EXPLAIN ANALYZE TABLE c' INTO line;
    EXECUTE 'EXPLAIN ANALYZE VERBOSE TABLE c' INTO line;
    EXECUTE 'EXPLAIN VERBOSE TABLE c' INTO line;
END $$;

-- All columns of an outer query's table.
SELECT * FROM c, LATERAL (SELECT c.*) s;
SELECT k FROM c WHERE EXISTS (SELECT c.* FROM a);
SELECT (SELECT count(*) FROM (SELECT c.*, a.* FROM a) s WHERE v IS NOT NULL) FROM c;
SELECT * FROM c, LATERAL (SELECT c.* FROM a c) s;
SELECT * FROM c, (SELECT c.*) s;
SELECT v FROM c GROUP BY v HAVING EXISTS (SELECT DISTINCT c.*);
CREATE VIEW outer_star AS SELECT s.* FROM a, LATERAL (SELECT a.*) s;
ALTER TABLE a ADD later int;
SELECT * FROM outer_star;
ALTER TABLE a DROP w;
ALTER TABLE a DROP later;

-- Columns that nothing reads are not computed.
SELECT k FROM (SELECT k, 1 / (k - 1) z FROM c) s;
SELECT z FROM (SELECT k, 1 / (k - 1) z FROM c) s;
CREATE VIEW risky AS SELECT k, 1 / (k - 1) z, (SELECT w FROM a WHERE w > c.k) many FROM c;
SELECT k FROM risky;
SELECT count(*) FROM (SELECT * FROM risky) r;
SELECT a.w FROM a JOIN risky USING (k);
SELECT k FROM a WHERE k IN (SELECT k FROM risky);
SELECT k FROM (SELECT k, z FROM risky UNION ALL SELECT k, w FROM a) s;
SELECT k FROM (SELECT k, z FROM risky UNION SELECT k, w FROM a) s;
SELECT k FROM (SELECT DISTINCT k, z FROM risky) s;
SELECT k FROM (SELECT k, -k AS z FROM c ORDER BY z LIMIT 1) s;
SELECT k FROM (SELECT DISTINCT ON (z) k, k / 2 AS z FROM c ORDER BY z, k) s;
SELECT k FROM (SELECT k, sum(1 / (k - 1)) FROM c GROUP BY k) s;
SELECT k FROM (SELECT k, sum(k * 2) FROM c GROUP BY k HAVING sum(k * 2) > 2) s;
SELECT l.y FROM (SELECT k, k * 2 AS z FROM c) s, LATERAL (SELECT z + 1 AS y) l;
SELECT c.v FROM c JOIN (SELECT k + 1 AS next, k FROM c) s ON c.k = s.next;
WITH w AS (SELECT k, 1 / (k - 1) z FROM c) SELECT k FROM w;
WITH w AS (SELECT k, k * 2 AS z FROM c) SELECT x.k, y.z FROM w x, w y;
UPDATE u SET v = r.k::text FROM risky r WHERE u.k = r.k;
UPDATE u SET v = s.x FROM (SELECT k, v || '!' x, v || '?' y FROM c) s WHERE u.k = s.k RETURNING u.v, s.y;
DELETE FROM u USING risky r WHERE u.k = r.k;
INSERT INTO u SELECT k FROM risky;
CREATE FUNCTION inverse(int) RETURNS int STABLE LANGUAGE plpgsql AS 'BEGIN RETURN 1 / $1; END';
SELECT k FROM (SELECT k, inverse(k - 1) FROM c) s;
CREATE FUNCTION remove(int) RETURNS int LANGUAGE sql AS 'DELETE FROM u WHERE k = $1 RETURNING k';
SELECT count(*) FROM (SELECT remove(k), (SELECT remove(k + 8)) FROM c) s;
TABLE u;

-- Named operators.
SELECT 1 WHERE 'r' OPERATOR(pg_catalog.=) ANY (array['r']);
SELECT k, k OPERATOR(pg_catalog.<>) ALL (SELECT k FROM a), k OPERATOR(<) SOME (VALUES (2), (3)) FROM c;
SELECT v OPERATOR(pg_catalog.~) ANY (array['^o'] || array['x']), v OPERATOR(pg_catalog.~~*) ALL (array['T%']) FROM c;
CREATE VIEW named AS SELECT k, false = k OPERATOR(pg_catalog.=) ANY (array[1, 2]) AS other FROM c;
SELECT * FROM named;
SELECT v FROM c ORDER BY v USING >;
SELECT v FROM c ORDER BY v USING < NULLS FIRST, k USING OPERATOR(pg_catalog.>);
SELECT array_agg(k ORDER BY k USING >), rank() OVER (ORDER BY 1 USING <) FROM c;

-- The alias of JOIN ... USING.
SELECT x.k, c.v, a.w FROM c JOIN a USING (k) AS x;
SELECT *, x.*, row_to_json(x) FROM c FULL JOIN a USING (k) AS x;
SELECT x.k, y.k, y.v FROM c RIGHT JOIN a USING (k) AS x LEFT JOIN c d USING (k, v) AS y;
SELECT (SELECT x.k + a.k FROM a WHERE w = 40) FROM u, c LEFT JOIN a USING (k) AS x;
SELECT x.k, count(*) FROM u LEFT JOIN (c JOIN a USING (k) AS x) ON true GROUP BY x.k;
SELECT x.v FROM c JOIN a USING (k) AS x;
SELECT 1 FROM c JOIN a USING (k) AS c;
SELECT x.k FROM (c JOIN a USING (k) AS x) AS y;
CREATE TABLE joined AS SELECT x.k FROM c JOIN a USING (k) AS x;
TABLE joined;
-- differs: the catalogue cannot store the alias
CREATE VIEW aliased AS SELECT x.k FROM c JOIN a USING (k) AS x;

-- Field names of whole rows.
CREATE VIEW plain AS SELECT * FROM a;
CREATE FUNCTION rows_of_a() RETURNS SETOF a LANGUAGE sql AS 'SELECT * FROM a';
CREATE FUNCTION pair(OUT int, OUT b int, OUT text) LANGUAGE sql AS $$ SELECT 1, 2, 'x' $$;
CREATE FUNCTION single(OUT int) LANGUAGE sql AS 'SELECT 1';
CREATE FUNCTION unnamed(INOUT int, OUT int) LANGUAGE plpgsql AS 'BEGIN $2 := $1 + 1; END';
SELECT row_to_json(i), (i).x, i.y FROM a i (x, y);
SELECT to_jsonb(i), (SELECT row_to_json(i)) FROM plain i (x);
SELECT row_to_json(i) FROM c LEFT JOIN (a i (x, y) JOIN u ON true) ON i.x = c.k;
SELECT row_to_json(i) FROM rows_of_a() i (x, y);
SELECT row_to_json(i) FROM pair() i (x, y);
SELECT row_to_json(i) FROM (SELECT * FROM a) i (x, y);
SELECT * FROM pair(), single(), single() AS s, unnamed(1) n;
SELECT (pair()).*, (pair()).column3, row_to_json(pair());

-- Functions.
SELECT months, to_char(months * interval '1 mon', 'RM') FROM generate_series(-25, 25) months;
SELECT format('%*s|%-*s|%*s|%*s|', 5, 'a', 3, 'b', -3, 'c', NULL, 'd'), format('%*2$s|%s', 'a', 4, 'b', 'c'), format('%1$*2$s|%s', 'a', '3');
SELECT format('%2$*s|%--3s|', 3, 'a', 'b'), format('%*L', 6::int8, 'a');
SELECT format('%*s', 5);
SELECT format('%*s', 'wide', 'a');
SELECT format('%*0$s', 1, 'a');
SELECT format('%*s', -2147483648, 'a');
SELECT interval 'P00021015T103020', interval 'P00021015', interval 'PT103020', interval 'P0002', interval 'PT10', interval 'P-00021015.5', interval 'PT103020.7';
SELECT interval 'P1-2-3-4';
SELECT jsonb_delete('{"a": 1, "b": 2}'::jsonb, 'a'), jsonb_delete('{"a": 1, "b": 2}'::jsonb, 'a', 'b'), jsonb_delete('[1, 2]'::jsonb, 0), jsonb_delete_path('{"a": [1, 2]}', '{a,0}');
SELECT jsonb_delete('{"a": 1, "b": 2}'::jsonb, VARIADIC array['a']), jsonb_delete('{"a": 1}'::jsonb, NULL::text);
SELECT jsonb_contained('[1]', '[1, 2]'), jsonb_contained('[3]', '[1, 2]'), jsonb_object_field('{"a": "x"}', 'a'), json_array_element_text('["x"]', 0);
