-- PL/pgSQL: EXECUTE, DDL in functions and DO blocks, FOREACH, assignment to an array's element.
CREATE TABLE src (k int PRIMARY KEY, v text);
INSERT INTO src VALUES (1, 'a'), (2, 'b'), (3, NULL);
CREATE FUNCTION count_of(name text) RETURNS bigint LANGUAGE plpgsql AS $$ DECLARE n bigint; BEGIN EXECUTE format('SELECT count(*) FROM %I', name) INTO n; RETURN n; END $$;
SELECT count_of('src');
SELECT count_of('nothing');
CREATE FUNCTION one(sql text, a int) RETURNS text LANGUAGE plpgsql AS $$ DECLARE r record; BEGIN EXECUTE sql USING a, 'x' INTO STRICT r; RETURN r.v; END $$;
SELECT one('SELECT v || $2 AS v FROM src WHERE k = $1', 2), one('SELECT 0 AS k, ($1 + 1)::text AS v', 4);
SELECT one('SELECT v FROM src WHERE k = $1', 9);
SELECT one('SELECT v FROM src WHERE k > $1', 0);
SELECT one('SELECT k FROM src WHERE k = $1', 1);
SELECT one('SELECT $3 AS v', 1);
SELECT one('DELETE FROM src WHERE k = 9', 1);
SELECT one('SELEC', 1);
SELECT one(NULL, 1);
SELECT one('COMMIT', 1);
CREATE FUNCTION counted(sql text) RETURNS text LANGUAGE plpgsql AS $$ DECLARE n int; BEGIN EXECUTE sql; GET DIAGNOSTICS n = ROW_COUNT; RETURN n || ' ' || FOUND; END $$;
SELECT counted('UPDATE src SET v = v WHERE k < 3'), counted('SELECT * FROM src'), counted('SELECT 1; DELETE FROM src WHERE k > 5');
CREATE FUNCTION looped(sql text) RETURNS text LANGUAGE plpgsql AS $$ DECLARE r record; s text := ''; BEGIN <<l>> FOR r IN EXECUTE sql USING 0 LOOP CONTINUE l WHEN r.k = 2; s := s || r.k || coalesce(r.v, '-'); END LOOP; RETURN s || FOUND; END $$;
SELECT looped('SELECT * FROM src WHERE k > $1 ORDER BY k'), looped('SELECT ''z'' AS v, 5 AS k'), looped('SELECT * FROM src WHERE false');
SELECT looped('DELETE FROM src WHERE k = 9');
CREATE FUNCTION rows_of(sql text) RETURNS TABLE (a int, b text) LANGUAGE plpgsql AS $$ BEGIN RETURN QUERY EXECUTE sql USING 1; RETURN QUERY SELECT 0, 'end'; END $$;
SELECT * FROM rows_of('SELECT k, v FROM src WHERE k > $1') ORDER BY a;
SELECT * FROM rows_of('SELECT v, k FROM src');
-- Statements after DDL see it.
DO $$ DECLARE n int; BEGIN CREATE TABLE made (k serial PRIMARY KEY, v int); INSERT INTO made (v) VALUES (7), (8); CREATE INDEX made_v ON made (v); SELECT sum(v) INTO n FROM made WHERE v > 0; INSERT INTO made (v) VALUES (n); END $$;
SELECT v FROM made WHERE v >= 7 ORDER BY v;
DO $$ BEGIN FOR i IN 1..40 LOOP EXECUTE format('CREATE TABLE part_%s (k int PRIMARY KEY); INSERT INTO part_%s VALUES (%s)', i, i, i); END LOOP; END $$;
SELECT * FROM part_40;
DO $$ BEGIN FOR i IN 1..40 LOOP EXECUTE 'DROP TABLE part_' || i; END LOOP; END $$;
SELECT * FROM part_1;
DO $$ BEGIN FOR i IN 1..3 LOOP CREATE TABLE again (k int PRIMARY KEY); INSERT INTO again VALUES (1); INSERT INTO src SELECT 10 + i, count(*) FROM again; DROP TABLE again; END LOOP; END $$;
SELECT * FROM src WHERE k > 10 ORDER BY k;
-- An error undoes DDL, and so does a handler.
DO $$ BEGIN CREATE TABLE undone (k int); DROP TABLE made; PERFORM 1 / 0; END $$;
SELECT * FROM undone;
DO $$ BEGIN BEGIN TRUNCATE made; CREATE TABLE undone (k int); RAISE EXCEPTION 'no'; EXCEPTION WHEN others THEN INSERT INTO made (v) SELECT count(*) FROM made; END; END $$;
SELECT v FROM made ORDER BY v;
SELECT * FROM undone;
DO $$ BEGIN CREATE TABLE made (k int); EXCEPTION WHEN duplicate_table THEN CREATE TABLE instead (k int); END $$;
SELECT * FROM instead;
-- A caller sees the DDL of its callee.
CREATE FUNCTION reindex_made() RETURNS void LANGUAGE sql AS $$ DROP INDEX made_v; CREATE UNIQUE INDEX made_v ON made (v) $$;
CREATE FUNCTION add_made(n int) RETURNS int LANGUAGE plpgsql AS $$ BEGIN INSERT INTO made (v) VALUES (n); RETURN n; END $$;
DO $$ BEGIN PERFORM reindex_made(); INSERT INTO made (v) VALUES (7); END $$;
SELECT reindex_made() IS NULL AND false, add_made(100);
SELECT v FROM made WHERE v = 100;
CREATE FUNCTION index_src() RETURNS int LANGUAGE plpgsql AS $$ BEGIN CREATE INDEX ON src (v); RETURN 50; END $$;
INSERT INTO src VALUES (index_src(), 'x');
-- FOREACH.
CREATE FUNCTION total(a int[]) RETURNS text LANGUAGE plpgsql AS $$ DECLARE x bigint; s bigint := 0; BEGIN FOREACH x IN ARRAY a LOOP CONTINUE WHEN x IS NULL; EXIT WHEN x > 9; s := s + x; END LOOP; RETURN s || ' ' || FOUND; END $$;
SELECT total('{1,NULL,2,10,3}'), total('{}'), total('{{1,2},{3,4}}');
SELECT total(NULL);
CREATE FUNCTION slices(a int[]) RETURNS SETOF text LANGUAGE plpgsql AS $$ DECLARE x int[]; BEGIN FOREACH x SLICE 1 IN ARRAY a LOOP RETURN NEXT x; END LOOP; END $$;
SELECT * FROM slices('{{1,2},{3,4}}');
SELECT * FROM slices('{1,2}');
SELECT * FROM slices('{}');
DO $$ DECLARE x int; BEGIN FOREACH x IN ARRAY 5 LOOP END LOOP; END $$;
DO $$ DECLARE x int[]; BEGIN FOREACH x IN ARRAY ARRAY[1] LOOP END LOOP; END $$;
-- Elements.
CREATE FUNCTION put(a int[], i int, v text) RETURNS text LANGUAGE plpgsql AS $$ BEGIN a[i] := v; RETURN a; END $$;
SELECT put('{1,2}', 2, '9'), put('{1,2}', 4, '9'), put('{1,2}', 0, NULL), put(NULL, 3, '1'), put('{}', 1, '1');
SELECT put('{1}', NULL, '1');
SELECT put('{1}', 1, 'x');
SELECT put('{{1},{2}}', 1, '1');
CREATE FUNCTION corner() RETURNS text LANGUAGE plpgsql AS $$ DECLARE a text[] := '{{a,b},{c,d}}'; BEGIN a[2][1] = a[1][2] || '!'; RETURN a; END $$;
SELECT corner();
DO $$ DECLARE x int; BEGIN x[1] := 1; END $$;
