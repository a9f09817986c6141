-- A constant operand that decides an expression keeps the other operands from being evaluated.
CREATE TABLE a (k int PRIMARY KEY, x int);
INSERT INTO a VALUES (1, 5);
SELECT count(*) FROM a WHERE NULL > x * 2147483647;
SELECT count(*) FROM a WHERE x * 2147483647 > 0 AND NULL < x;
SELECT count(*) FROM a WHERE x * 2147483647 > 0 OR 1 = 1;
SELECT count(*) FROM a WHERE x * 2147483647 IN (NULL) OR (x * 2147483647)::text LIKE NULL;
SELECT count(*) FROM a LEFT JOIN a b ON b.x * 2147483647 = NULL;
SELECT NULL + x * 2147483647, repeat(NULL, x / 0), x / 0 = NULLIF(1, 1), x / 0 > 0 AND false FROM a;
SELECT (SELECT max(NULL * (x / 0)) FROM (SELECT x, x / 0 - NULL FROM a) s);
SELECT x / 0 > 0 AND NULL FROM a;
SELECT concat(NULL, x / 0) FROM a;
SELECT NULL + (x + 1 / 0) FROM a;
SELECT NULL + x FROM a GROUP BY x + 1;
UPDATE a SET x = NULL + x / 0 WHERE NULL = x / 0;
DELETE FROM a WHERE NULL = x / 0;
INSERT INTO a VALUES (1, 1) ON CONFLICT (k) DO UPDATE SET x = 2 WHERE NULL = a.x / 0;
CREATE FUNCTION fails(int, int) RETURNS int LANGUAGE plpgsql STRICT AS $$ BEGIN RAISE 'called'; END $$;
SELECT fails(1, 1) + NULL, fails(x / 0, NULL) FROM a;
CREATE FUNCTION folded(n int) RETURNS int LANGUAGE plpgsql AS $$ BEGIN RETURN NULL + fails(n, n); END $$;
SELECT folded(1);
-- Negative bases of power.
SELECT power(float8 '-inf', 0.5::float8);
SELECT float8 '-inf' ^ -0.5::float8;
SELECT power(float8 '-inf', 3), power(float8 '-inf', -3), power(-1, float8 'inf'), power(-1, float8 'nan'), power(float8 'nan', 0);
