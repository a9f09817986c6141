-- IN, NULLIF, CASE and regular expressions choose the types that PostgreSQL chooses.
CREATE EXTENSION citext;
CREATE TABLE t (id int PRIMARY KEY, f real, d date, ts timestamp, c char(4), n name, i citext);
INSERT INTO t VALUES (1, 0.1, '2024-01-01', '2024-01-05', 'ab', 'a', 'A');
SELECT c ~ 'b$', c ~* 'B$', c !~ 'b$', c SIMILAR TO 'ab', c ~ '^.{4}$', substring(c FROM 'b$') FROM t;
SELECT f IN (0.1), f NOT IN (0.1), f IN (0.1, 0.2), f IN (0.1, id), f NOT IN (0.1, id, NULL) FROM t;
SELECT d IN ('2024-01-01 10:00', ts), d IN ('2024-01-01 10:00', '2024-01-09'::timestamp) FROM t;
SELECT id IN (1.0), id IN (1.5, f), id IN (2, 1.0), 'ab' IN (c, n), c IN ('ab '::text), c IN ('ab ') FROM t;
SELECT n IN (i), i IN ('a'), i IN ('a'::text), i IN ('a', n), 'a'::name IN ('A'::citext) FROM t;
SELECT id IN (1, d) FROM t;
SELECT id IN (1, 'x'::text) FROM t;
SELECT nullif(f, 0), nullif(d, ts), nullif(ts, d), nullif(d, d::timestamp), nullif(id, 2.0), pg_typeof(nullif(n, 'b'::text)) FROM t;
SELECT CASE WHEN false THEN c ELSE 'x '::text END = 'x', CASE WHEN false THEN 'x '::text ELSE c END = 'ab  ' FROM t;
-- differs: not built
SELECT ARRAY[1] >= ALL (SELECT ARRAY[1]);

-- The fields of an interval give the unit of a bare number.
CREATE DOMAIN days interval day;
CREATE TYPE lease AS (keep interval day);
CREATE TABLE plan (id int PRIMARY KEY, keep interval day DEFAULT '7', lap interval minute to second, d days, l lease, many days[]);
INSERT INTO plan VALUES (1, '30', '1:30', '2', '(3)', '{4,5}');
INSERT INTO plan VALUES (2, '31', '1:31', '3', ROW('4'), ARRAY['6'::days]);
INSERT INTO plan (id) VALUES (3);
INSERT INTO plan (id, keep) SELECT 4, '9';
UPDATE plan SET (keep, lap) = ('5', '2:00') WHERE id = 4;
UPDATE plan SET lap = '3:00', l.keep = '8' WHERE id = 3;
INSERT INTO plan SELECT * FROM json_populate_record(NULL::plan, '{"id": 5, "keep": "12"}');
TABLE plan;
CREATE FUNCTION kept(d days) RETURNS text LANGUAGE plpgsql AS $$ DECLARE a interval day := '2'; b days; BEGIN b := '3'; RETURN concat_ws(' ', a, b, d); END $$;
SELECT kept('4'), ROW('6')::lease, '{7}'::days[], '{7}'::interval day[];

CREATE DOMAIN short varchar(3);
SELECT '{abcd}'::short[];
SELECT 'abcd'::short, ARRAY['abcd']::short[], '{abc}'::short[];
CREATE TYPE p AS (a int, b text);
CREATE TABLE u (a int, b text);
INSERT INTO u VALUES (('(1,a)'::p).*), (('(2,b)'::p).*);
SELECT * FROM u UNION ALL VALUES (('(3,c)'::p).*);
CREATE MATERIALIZED VIEW m AS TABLE u;
SELECT * FROM m FOR UPDATE;
CREATE TYPE inet AS ENUM ('a');
SELECT '10.0.0.1'::inet, 'a'::public.inet;
SELECT $$'(1,2)'$$::tid;

-- A column definition list has modifiers, and the first elements of a JSON array give its dimensions.
SELECT * FROM json_to_record('{"i": "30", "n": 1.26, "c": "a"}') x (i interval day, n numeric(4, 1), c char(2), none interval day);
SELECT * FROM jsonb_to_recordset('[{"s": "abcd"}]') x (s varchar(2));
SELECT * FROM json_to_record('{"a": [[], []], "j": [1, [2]], "s": [["a", ["c"]], [null, "d"]]}') x (a int[], j jsonb[], s text[]);
SELECT * FROM json_to_record('{"s": [["a"], "b"]}') x (s text[]);

-- A comparison that cannot fail is tested first.
CREATE TABLE ratio (k int PRIMARY KEY, v int);
INSERT INTO ratio VALUES (1, 0), (2, 2);
SELECT k FROM ratio WHERE 10 / v > 1 AND v <> 0;
SELECT a.k FROM ratio a JOIN ratio b ON 10 / b.v > a.k AND b.v > 0;
DELETE FROM ratio WHERE 10 / v > 1 AND v IN (2, 3);
-- A dump keeps the types in which NULLIF compares.
CREATE TABLE dumped (f real, d date, ts timestamp, CHECK (nullif(f, 0.1) > 0), CHECK (nullif(d, ts) IS NOT NULL));
SELECT pg_get_constraintdef(oid) FROM pg_constraint WHERE conrelid = 'dumped'::regclass AND contype = 'c' ORDER BY conname;
