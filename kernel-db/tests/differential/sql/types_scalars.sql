-- real.
CREATE TABLE r (k real PRIMARY KEY, v float(10));
INSERT INTO r VALUES (1.1, 1e6), (-0.0, 123456.7), ('NaN', 1e-5), (3e38, 16777217), (-2, NULL);
SELECT k, v, k::float8, v::numeric, v::int, pg_typeof(v) FROM r ORDER BY r.k;
SELECT k FROM r WHERE k = 1.1;
SELECT k FROM r WHERE k = '1.1';
SELECT k FROM r WHERE k IN (1.1, -2) ORDER BY 1;
SELECT k + k, k * 2, k / 3::real, k - 0.5, -k, abs(k), pg_typeof(k + k), pg_typeof(k + 1), pg_typeof(coalesce(k, 1.0)) FROM r WHERE k < 2;
SELECT k * k FROM r;
SELECT sum(v), avg(v), max(v), pg_typeof(sum(v)), pg_typeof(avg(v)), round(stddev(v)) FROM r;
SELECT 1e39::real;
SELECT 1e-50::float8::real;
SELECT '1e39'::real;
SELECT 1::real / 0::real;
SELECT 1::real % 2::real;
-- char(n).
CREATE TABLE c (k char(4) PRIMARY KEY, one char, b bpchar, v varchar(4), t text);
INSERT INTO c VALUES ('ab', 'x', 'ab ', 'ab ', 'ab '), ('abcd   ', NULL, '', 'abcd', 'abcd'), ('é', ' ', 'é', 'é', 'é');
SELECT k, one, b, length(k), octet_length(k), k || '|', concat(k, '|'), upper(k), k::text, k::varchar(3), ARRAY[k] FROM c ORDER BY c.k;
SELECT k = b, k = v, k = t, k = 'ab      ', k LIKE 'ab', k LIKE 'ab%', k < 'ab!', k IN ('ab', 'x') FROM c ORDER BY c.k;
SELECT one FROM c WHERE k = 'ab';
SELECT a.k, b.v FROM c a JOIN c b ON a.k = b.v;
INSERT INTO c (k) VALUES ('ab ');
INSERT INTO c (k) VALUES ('abcde');
INSERT INTO c (k, one) VALUES ('z', 'xy');
UPDATE c SET k = t || 'z', t = k WHERE k = 'é' RETURNING k, t;
SELECT 'abc'::char, 'abc'::char(2), 12::char(4), char 'abc', true::char(2), '12 '::char(5)::int, max(k) FROM c;
SELECT count(DISTINCT x) FROM unnest('{"a","a ","a  "}'::bpchar[]) x;
SELECT 'a'::char(0);
SELECT k FROM c UNION SELECT v FROM c;
-- name, "char" and oid.
CREATE TABLE o (k oid PRIMARY KEY, n name, c "char");
INSERT INTO o VALUES (4294967295, repeat('x', 70), 'rx'), (1, 'one', ''), ('7', 'seven', 'é');
SELECT k, k::int, k::int8, k::text, n, length(n), c, c::int, n[0], n[5], n[64], n || k FROM o ORDER BY o.k;
SELECT n FROM o WHERE k = 7 OR k IN (1, 2) ORDER BY n;
SELECT min(k), max(n), count(*) FILTER (WHERE c = ANY (ARRAY['r'::varchar])), count(*) FILTER (WHERE c IN ('r', '')) FROM o;
SELECT CASE WHEN k > 1 THEN k ELSE 0 END, n LIKE 'o%', n ~ '^s', quote_ident(n) FROM o;
SELECT (-1)::oid, 65::"char", '12'::xid, '12'::xid = 12;
SELECT 5000000000::oid;
SELECT 1::oid + 1;
SELECT '1 2 3'::int2vector, ('1 2 3'::int2vector)[0], 2 = ANY ('1 2'::int2vector), '1 2'::int2vector::int2[], array_lower('5 6'::oidvector, 1), ''::oidvector;
-- Intervals and times as columns, with modifiers.
CREATE TABLE i (k interval PRIMARY KEY, m interval minute, s interval(1), t timestamp(0), z time(2));
INSERT INTO i VALUES ('1 day', '1:02:03', '1.26 s', '2020-01-01 00:00:00.6', '1:02:03.456'), ('25 hours', NULL, NULL, NULL, NULL);
INSERT INTO i (k) VALUES ('24 hours');
SELECT * FROM i WHERE k >= '24 hours' ORDER BY k;
-- A type's name as a function is a cast.
SELECT int4('12'), float8(3), text(12), int8(2.5), bool(1), date('2020-02-03 04:05'::timestamp), name('x'), oid(5);
SELECT int4(now());
SELECT 1::text(3);
SELECT '{}'::json = '{}'::json;
SELECT 'a' COLLATE "C" < 'B' COLLATE "C", 'a' COLLATE pg_catalog."default", 1 OPERATOR(pg_catalog.*) 2, 6 OPERATOR(pg_catalog.&) 3;
SELECT 'a' < 'B'::text COLLATE "C", (ARRAY['a'])[1] COLLATE "C" < 'B';
-- Variables have modifiers too.
CREATE FUNCTION fitted(x numeric) RETURNS text LANGUAGE plpgsql AS $$ DECLARE n numeric(4, 1) := x; c char(3) := 'a'; r real := x; BEGIN RETURN concat(n, c, r); END $$;
SELECT fitted(1.26);
SELECT fitted(1000);
