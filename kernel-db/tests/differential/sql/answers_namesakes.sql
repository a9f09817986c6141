-- Users' functions with the names of built-in ones.
CREATE TABLE t (k int PRIMARY KEY, s text, v varchar, r text GENERATED ALWAYS AS (reverse(s)) STORED, u text GENERATED ALWAYS AS (upper(v)) STORED);
CREATE VIEW earlier AS SELECT reverse(s), upper(v) FROM t;
CREATE FUNCTION public.reverse(text) RETURNS text LANGUAGE sql IMMUTABLE AS $$ SELECT 'mine' $$;
CREATE FUNCTION upper(varchar) RETURNS text LANGUAGE sql IMMUTABLE AS $$ SELECT 'mine' $$;
INSERT INTO t VALUES (1, 'ab', 'cd') RETURNING *;
SELECT public.reverse(s), reverse(s), pg_catalog.reverse(s), upper(s), upper(v), public.upper(s), pg_catalog.upper(v) FROM t;
SELECT * FROM public.reverse('ab') a, reverse('ab') b;
SELECT public.reverse(1);
SELECT * FROM earlier;
CREATE VIEW later AS SELECT public.reverse(s) AS a, reverse(s) AS b, upper(v) AS c, upper(s) AS d, e FROM t, upper(v) e;
ALTER TABLE t ADD w text GENERATED ALWAYS AS (upper(v) || upper(s) || public.reverse(s)) STORED;
SELECT * FROM later;
DROP FUNCTION upper(varchar);
CREATE FUNCTION sum(text) RETURNS text LANGUAGE sql AS $$ SELECT 'mine' $$;
CREATE FUNCTION max(int, int) RETURNS int LANGUAGE sql AS 'SELECT 7';
CREATE FUNCTION min(int) RETURNS int LANGUAGE sql AS 'SELECT 8';
SELECT sum(s), max(k, 2), public.min(k) FROM t;
SELECT sum(k), max(k), min(k), max(min(k), 2) FROM t;
CREATE FUNCTION generate_series(int8, int8) RETURNS SETOF int8 LANGUAGE sql AS 'SELECT 9::int8';
SELECT generate_series(1, 2), generate_series(1::int8, 2::int8), public.generate_series(1, 2);
CREATE FUNCTION public."coalesce"(int, int) RETURNS int LANGUAGE sql AS 'SELECT 6';
SELECT coalesce(1, 2), public.coalesce(1, 2);
CREATE FUNCTION first_on_path() RETURNS text LANGUAGE sql SET search_path = public, pg_catalog AS $$
    SELECT reverse('ab') || min(1) || (SELECT reverse FROM earlier) || (SELECT b FROM later) $$;
SELECT first_on_path();
CREATE FUNCTION add_row() RETURNS text LANGUAGE sql SET search_path = public, pg_catalog AS $$
    INSERT INTO t VALUES (2, 'xy', 'z') RETURNING r || u || w $$;
SELECT add_row();
