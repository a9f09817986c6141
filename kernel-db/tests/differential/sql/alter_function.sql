-- The attributes of ALTER FUNCTION, ALTER PROCEDURE and ALTER ROUTINE.
CREATE FUNCTION fill(n int) RETURNS int LANGUAGE sql AS 'SELECT coalesce(n, 0)';
CREATE FUNCTION outer_fill(n int) RETURNS int LANGUAGE plpgsql IMMUTABLE AS 'BEGIN RETURN fill(n); END';
CREATE FUNCTION many() RETURNS SETOF int LANGUAGE sql AS 'SELECT 1';
CREATE PROCEDURE work() LANGUAGE sql AS 'SELECT 1';
CREATE FUNCTION plus(a int, b int) RETURNS int LANGUAGE sql AS 'SELECT a + b';
CREATE AGGREGATE total(int) (sfunc = plus, stype = int);
CREATE VIEW filled AS SELECT fill(NULL) AS n;
PREPARE call_fill(int) AS SELECT fill($1), outer_fill($1), n FROM filled;
EXECUTE call_fill(NULL);
ALTER FUNCTION fill STRICT;
EXECUTE call_fill(NULL);
BEGIN;
ALTER FUNCTION fill(int) CALLED ON NULL INPUT;
EXECUTE call_fill(NULL);
ROLLBACK;
EXECUTE call_fill(NULL);
ALTER ROUTINE many() STABLE RETURNS NULL ON NULL INPUT EXTERNAL SECURITY DEFINER NOT LEAKPROOF PARALLEL RESTRICTED COST 2.5 ROWS 7 SET search_path = public, pg_temp SET lock_timeout TO '1s' RESTRICT;
SELECT pg_get_functiondef('many'::regproc);
ALTER FUNCTION many RESET lock_timeout SECURITY INVOKER VOLATILE PARALLEL SAFE;
ALTER PROCEDURE work SECURITY DEFINER SET search_path = public;
SELECT proname, provolatile, proisstrict, prosecdef, proleakproof, proparallel, procost, prorows, proconfig FROM pg_proc WHERE proname IN ('fill', 'many', 'work') ORDER BY 1;
ALTER PROCEDURE work STABLE;
ALTER ROUTINE work COST 5;
ALTER FUNCTION work SECURITY INVOKER;
ALTER PROCEDURE fill SECURITY DEFINER;
ALTER FUNCTION total(int) STABLE;
ALTER FUNCTION fill STABLE IMMUTABLE;
ALTER FUNCTION fill COST 0;
ALTER FUNCTION fill COST -1;
ALTER FUNCTION fill ROWS 5;
ALTER FUNCTION missing STABLE;
ALTER FUNCTION fill STABLE RENAME TO other;
-- differs: no function is leakproof
ALTER FUNCTION many LEAKPROOF;

-- A volatility decides what a function may do, and where it may stand.
CREATE TABLE t (k int PRIMARY KEY, v int);
INSERT INTO t VALUES (1, NULL), (2, 5);
CREATE FUNCTION add(n int) RETURNS int LANGUAGE plpgsql AS 'BEGIN INSERT INTO t VALUES (n, n); RETURN n; END';
SELECT add(3);
ALTER FUNCTION add STABLE;
SELECT add(4);
ALTER FUNCTION add VOLATILE;
SELECT add(4);
CREATE INDEX direct ON t (fill(v));
ALTER FUNCTION fill IMMUTABLE CALLED ON NULL INPUT;
CREATE INDEX direct ON t (fill(v));
CREATE INDEX indirect ON t (outer_fill(v));
CREATE INDEX partial ON t (v) WHERE fill(v) IS NULL;

-- PostgreSQL leaves the entries as they are, so its side reads without the indexes.
SET enable_indexscan = off;
SET enable_bitmapscan = off;
SET enable_indexonlyscan = off;
ALTER FUNCTION fill STRICT;
SELECT k FROM t WHERE fill(v) = 0;
SELECT k FROM t WHERE outer_fill(v) = 0;
SELECT k FROM t WHERE fill(v) IS NULL AND v IS NULL;
ALTER FUNCTION fill CALLED ON NULL INPUT;
SELECT k FROM t WHERE fill(v) = 0;
SELECT k FROM t WHERE outer_fill(v) = 0;
ALTER FUNCTION fill VOLATILE;
UPDATE t SET v = 9 WHERE k = 1;
SELECT k FROM t WHERE fill(v) = 9;
SELECT k FROM t WHERE outer_fill(v) = 0;
RESET ALL;
DEALLOCATE call_fill;
