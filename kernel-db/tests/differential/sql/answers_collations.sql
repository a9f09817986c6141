-- The default database knows Unicode, except where the collation is C.
SELECT lower('ÉCOLE'), upper('école'), initcap('élan'), 'Émile' ILIKE 'émile', 'É' ~* 'é', 'é' ~ '^\w$';
CREATE TABLE t (k int PRIMARY KEY, c text COLLATE "C", d text, cs text[] COLLATE "C", low text GENERATED ALWAYS AS (lower(c)) STORED);
CREATE UNIQUE INDEX ON t (lower(c));
INSERT INTO t VALUES (1, 'É', 'É', '{É}'), (2, 'é', 'é', '{é}');
SELECT k, low, lower(c), lower(d), lower(t.c || d), lower(cs[1]), lower(c COLLATE "default"), lower(c::varchar), lower(coalesce(d, c)) FROM t ORDER BY k;
SELECT c ILIKE 'é', d ILIKE c, c ILIKE 'é' COLLATE "default", c ~* 'é', c ~ '\w', regexp_replace(c, '\W', '-'), d ILIKE ANY (cs) FROM t ORDER BY k;
SELECT k FROM t WHERE lower(c) = 'É';
SELECT lower(CASE c WHEN 'É' THEN d END), lower(CASE WHEN c = 'É' THEN d END), lower(first_value(d) OVER (ORDER BY c)) FROM t ORDER BY k;
SELECT lower(min(c)), lower(string_agg(d, '' ORDER BY c)), lower(string_agg(c, '' ORDER BY d)) FROM t;
SELECT lower((SELECT c FROM t WHERE k = 1)), lower((SELECT d FROM t ORDER BY c LIMIT 1));
SELECT (SELECT lower(t.c)), lower(e) FROM t, unnest(cs) e WHERE k = 1;
SELECT lower(c), lower(d) FROM (SELECT * FROM t) s WHERE k = 1;
SELECT lower(x), lower(y), lower(z) FROM (SELECT c || '' x, d COLLATE "C" y, c COLLATE "default" z FROM t WHERE k = 1) s;
SELECT lower(x) FROM (SELECT d x FROM t UNION SELECT c FROM t) s ORDER BY x;
SELECT lower(x), lower(y) FROM (VALUES ('É' COLLATE "C", 'É')) v (x, y);
SELECT lower(c) FROM t JOIN t u USING (c) WHERE t.k = 1;
WITH w AS (SELECT c FROM t WHERE k = 1) SELECT lower(c) FROM w;
CREATE VIEW v AS SELECT k, c, d FROM t;
SELECT lower(c), lower(d) FROM v WHERE k = 1;
UPDATE t SET d = lower(c) WHERE k = 1 RETURNING d, lower(c), lower(d);
CREATE TABLE copied AS SELECT c, d FROM t WHERE k = 1;
CREATE TABLE alike (LIKE t);
SELECT lower(c), lower(d) FROM copied;
SELECT attname, attcollation FROM pg_attribute WHERE attrelid = 'alike'::regclass AND attnum > 0 ORDER BY attnum;
INSERT INTO copied VALUES ('é', 'x');
CREATE UNIQUE INDEX ON copied (lower(c));
ALTER TABLE copied ALTER c TYPE text;
CREATE INDEX ON copied (lower(d));
ALTER TABLE copied ALTER d TYPE text COLLATE "C";
SELECT c FROM copied WHERE lower(d) = 'É';
CREATE EXTENSION citext;
SELECT lower('É'::citext), 'É'::citext LIKE 'é', 'É'::citext LIKE 'é' COLLATE "C", 'A'::citext LIKE 'a' COLLATE "C";
-- differs: not built: a regular expression on citext with the collation C
SELECT 'É'::citext ~ 'é' COLLATE "C";
-- differs: not built: the collation of a domain
CREATE DOMAIN code AS text COLLATE "C";
