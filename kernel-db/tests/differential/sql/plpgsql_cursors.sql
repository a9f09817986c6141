-- Cursors in PL/pgSQL.
CREATE TABLE t (k int PRIMARY KEY, v text);
INSERT INTO t SELECT k, 'v' || k FROM generate_series(1, 5) k;
CREATE FUNCTION walk() RETURNS text LANGUAGE plpgsql AS $$ DECLARE c CURSOR FOR SELECT * FROM t ORDER BY k; r record; s text := ''; BEGIN OPEN c; LOOP FETCH c INTO r; EXIT WHEN NOT found; s := s || r.v; UPDATE t SET v = upper(v); END LOOP; CLOSE c; RETURN s || ' ' || c || ' ' || (r.k IS NULL); END $$;
SELECT walk();
SELECT walk();
CREATE FUNCTION between_keys(low int) RETURNS SETOF text LANGUAGE plpgsql AS $$ DECLARE c CURSOR (a int, b t.k%TYPE) IS SELECT k, v FROM t WHERE k BETWEEN a AND b AND k >= low ORDER BY k; n int; s text; BEGIN FOR r IN c (1, 3) LOOP RETURN NEXT r.v; END LOOP; DECLARE low int := 100; BEGIN OPEN c (b := 5, a := low - 96); END; FETCH NEXT FROM c INTO n, s; RETURN NEXT n || s; CLOSE c; <<again>> FOR r IN c (2, 5) LOOP CONTINUE again WHEN r.k = 2; RETURN NEXT r.v; EXIT; END LOOP; FOR r IN c (9, 9) LOOP END LOOP; RETURN NEXT found; END $$;
SELECT * FROM between_keys(2);
-- Directions.
CREATE FUNCTION directions() RETURNS int[] LANGUAGE plpgsql AS $$ DECLARE c refcursor; n int; m int8; seen int8[]; BEGIN OPEN c SCROLL FOR SELECT k FROM t ORDER BY k; FETCH LAST FROM c INTO n; seen := seen || n; FETCH PRIOR IN c INTO n; seen := seen || n; FETCH ABSOLUTE 1 + 1 FROM c INTO n; seen := seen || n; FETCH RELATIVE 0 FROM c INTO n; seen := seen || n; FETCH RELATIVE -5 FROM c INTO n; seen := seen || n; FETCH FORWARD FROM c INTO n; seen := seen || n; MOVE FORWARD 2 FROM c; GET DIAGNOSTICS m = ROW_COUNT; seen := seen || m; MOVE ALL IN c; GET DIAGNOSTICS m = ROW_COUNT; seen := seen || m; FETCH BACKWARD FROM c INTO n; seen := seen || n; MOVE BACKWARD ALL FROM c; GET DIAGNOSTICS m = ROW_COUNT; seen := seen || m; MOVE c; MOVE 2 FROM c; FETCH FROM c INTO n; seen := seen || n; FETCH ABSOLUTE -2 FROM c INTO n; seen := seen || n; FETCH FIRST FROM c INTO n; seen := seen || n; FETCH ABSOLUTE 9 FROM c INTO n; RETURN seen || n || found::int; END $$;
SELECT directions();
CREATE FUNCTION dynamic(name text) RETURNS text LANGUAGE plpgsql AS $$ DECLARE c refcursor; d refcursor; r t; x record; s text; BEGIN OPEN c FOR EXECUTE 'SELECT * FROM ' || name || ' WHERE k > $1 ORDER BY k' USING 3; d := c; FETCH d INTO r; FETCH c INTO x; CLOSE d; s := x.v; OPEN c FOR SELECT 1.5 AS other; FETCH c INTO x; RETURN r.v || s || x.other; END $$;
SELECT dynamic('t');
-- A failed block closes the cursors that it has opened.
DO $$ DECLARE c CURSOR FOR SELECT 1; BEGIN BEGIN OPEN c; RAISE 'no'; EXCEPTION WHEN others THEN OPEN c; END; CLOSE c; END $$;
DO $$ DECLARE c CURSOR FOR SELECT k FROM t ORDER BY k FOR UPDATE; BEGIN FOR r IN c LOOP DELETE FROM t WHERE k = r.k AND k > 3; END LOOP; END $$;
SELECT count(*) FROM t;
-- Errors.
DO $$ DECLARE c CURSOR FOR SELECT 1; BEGIN OPEN c; OPEN c; END $$;
DO $$ DECLARE c CURSOR FOR SELECT 1; n int; BEGIN FETCH c INTO n; END $$;
DO $$ DECLARE c refcursor; BEGIN CLOSE c; END $$;
DO $$ DECLARE c NO SCROLL CURSOR FOR SELECT k FROM t; n int; BEGIN OPEN c; FETCH c INTO n; FETCH c INTO n; FETCH PRIOR FROM c INTO n; END $$;
DO $$ DECLARE c CURSOR FOR SELECT 1; n int; BEGIN OPEN c; FETCH ALL FROM c INTO n; END $$;
DO $$ DECLARE c CURSOR (a int) FOR SELECT a; BEGIN OPEN c; END $$;
DO $$ DECLARE c CURSOR FOR SELECT 1; BEGIN OPEN c FOR SELECT 2; END $$;
DO $$ DECLARE c refcursor; BEGIN OPEN c FOR DELETE FROM t; END $$;
DO $$ DECLARE c int; BEGIN CLOSE c; END $$;
-- differs: not built: a cursor that outlives its call
CREATE FUNCTION escapes() RETURNS refcursor LANGUAGE plpgsql AS $$ DECLARE c refcursor; BEGIN OPEN c FOR SELECT 1; RETURN c; END $$;
-- differs: not built: WHERE CURRENT OF
DO $$ DECLARE c CURSOR FOR SELECT k FROM t FOR UPDATE; BEGIN FOR r IN c LOOP UPDATE t SET v = v WHERE CURRENT OF c; END LOOP; END $$;
