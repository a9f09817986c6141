-- Stored definitions keep their meaning, or the change that would alter it is refused.
CREATE TABLE f (id int PRIMARY KEY, a int);
INSERT INTO f VALUES (1, 1);
CREATE FUNCTION h(x bigint) RETURNS bigint IMMUTABLE LANGUAGE sql AS 'SELECT x + 1';
CREATE UNIQUE INDEX ON f (h(a));
CREATE FUNCTION h(x text) RETURNS bigint IMMUTABLE LANGUAGE sql AS 'SELECT 7::bigint';
-- differs: the index expression would call the new overload
CREATE FUNCTION h(x int) RETURNS bigint IMMUTABLE LANGUAGE sql AS 'SELECT x * 100::bigint';
INSERT INTO f VALUES (2, 1);
CREATE FUNCTION g(x bigint) RETURNS text LANGUAGE sql AS $$ SELECT 'big' $$;
CREATE VIEW v AS SELECT g(1) AS chosen;
-- differs: the view would call the new overload
CREATE FUNCTION g(x int) RETURNS text LANGUAGE sql AS $$ SELECT 'int' $$;
SELECT * FROM v;
CREATE TYPE letter AS ENUM ('aa', 'bb');
CREATE TABLE t (id int PRIMARY KEY, k letter, CHECK (k = ANY ('{aa}')));
ALTER TYPE letter RENAME VALUE 'aa' TO 'q';
