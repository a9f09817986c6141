-- Rows that nobody fetches are not computed. calls() returns and forgets the arguments of send().
CREATE TABLE job (id int PRIMARY KEY, prio int);
INSERT INTO job SELECT id, -id FROM generate_series(1, 100) id;
CREATE TABLE sent (id int);
CREATE FUNCTION send(i int) RETURNS int LANGUAGE sql AS 'INSERT INTO sent VALUES (i) RETURNING i';
CREATE FUNCTION calls() RETURNS text LANGUAGE sql AS $$ WITH gone AS (DELETE FROM sent RETURNING id) SELECT concat(count(*), ': ', min(id), '..', max(id)) FROM gone $$;
-- A function that returns one value takes the first row of its last query.
CREATE FUNCTION send_first() RETURNS int LANGUAGE sql AS 'SELECT send(id) FROM job WHERE id > 97; SELECT send(id) FROM job ORDER BY prio DESC';
SELECT send_first(), calls();
CREATE FUNCTION send_all() RETURNS void LANGUAGE sql AS 'SELECT send(id) FROM job';
SELECT calls() FROM send_all();
CREATE FUNCTION before_error() RETURNS int LANGUAGE sql AS 'SELECT 10 / (3 - id) FROM job ORDER BY id';
CREATE FUNCTION of_endless() RETURNS int LANGUAGE sql AS 'WITH RECURSIVE r(n) AS (SELECT 1 UNION ALL SELECT n + 1 FROM r) SELECT n FROM r';
SELECT before_error(), of_endless();
CREATE FUNCTION into_forms() RETURNS text LANGUAGE plpgsql AS $$ DECLARE n int; s text; BEGIN SELECT send(id) INTO n FROM job ORDER BY id FOR UPDATE; s := calls(); EXECUTE 'SELECT send(id) FROM job ORDER BY id' INTO n; RETURN s || ' ' || calls(); END $$;
SELECT into_forms();
SELECT * FROM (SELECT send(id) FROM job ORDER BY id FOR UPDATE) c LIMIT 2;
SELECT calls();
SELECT EXISTS (SELECT send(id) FROM job ORDER BY id FOR UPDATE), calls();
-- A loop fetches 10 rows, and then 50 at a time.
CREATE FUNCTION looped(last int) RETURNS text LANGUAGE plpgsql AS $$ DECLARE n int; BEGIN FOR n IN SELECT send(id) FROM job ORDER BY id LOOP EXIT WHEN n = last; END LOOP; RETURN n || ' ' || calls(); END $$;
SELECT looped(1), looped(10), looped(11), looped(61), looped(0);
DO $$ DECLARE n int; BEGIN FOR n IN SELECT send(id) FROM job ORDER BY id LOOP EXIT WHEN n = 2; END LOOP; END $$;
SELECT calls();
CREATE FUNCTION loop_over(query text) RETURNS text LANGUAGE plpgsql AS $$ DECLARE n int; s text := ''; BEGIN FOR n IN EXECUTE query LOOP s := s || n || ' '; EXIT WHEN length(s) > 5; END LOOP; RETURN s || calls(); END $$;
CREATE FUNCTION fetch_from(query text) RETURNS text LANGUAGE plpgsql AS $$ DECLARE c refcursor; n int; m int; s text; BEGIN OPEN c FOR EXECUTE query; s := calls(); FETCH c INTO n; MOVE c; FETCH c INTO m; RETURN concat_ws(' ', s, n, m, calls()); END $$;
CREATE TABLE shape (n serial PRIMARY KEY, query text);
INSERT INTO shape (query) VALUES ('SELECT send(id) FROM job ORDER BY prio'), ('SELECT send(id) FROM job ORDER BY 1'), ('SELECT send(id) FROM job ORDER BY id LIMIT 7 OFFSET 2'), ('SELECT send(id) FROM job ORDER BY id LIMIT 0'), ('SELECT id FROM job WHERE send(id) % 2 = 0 AND id > 4'), ('SELECT send(id) FROM job WHERE prio < -90 ORDER BY prio FOR UPDATE SKIP LOCKED'), ('SELECT send(a.id) FROM job a JOIN job b ON b.id = a.id + 1 ORDER BY a.prio FOR UPDATE OF a'), ('SELECT send(count(*)::int) FROM job GROUP BY id / 3 ORDER BY id / 3 + 0'), ('SELECT x + 1 FROM (SELECT send(id) x FROM job ORDER BY id FOR UPDATE) c WHERE x % 3 = 0'), ('WITH c AS (SELECT send(id) x FROM job ORDER BY id) SELECT x FROM c'), ('SELECT send(id) FROM job WHERE id = 9 UNION ALL SELECT send(g) FROM generate_series(20, 90) g'), ('SELECT id + (SELECT send(5)) FROM job ORDER BY id'), ('SELECT * FROM send(3)'), ('SELECT x FROM job, send(id) x ORDER BY id'), ('SELECT x FROM job LEFT JOIN LATERAL (SELECT send(id) x) s ON true WHERE id > 2 ORDER BY id FOR UPDATE OF job'), ('SELECT (SELECT x FROM send(id) x) FROM job ORDER BY id'), ('WITH RECURSIVE r(n) AS (SELECT 1 UNION ALL SELECT n + 1 FROM r) SELECT send(n) FROM r'), ('SELECT 100 / (50 - id) FROM job ORDER BY id'), ('UPDATE job SET prio = prio WHERE id = 1 RETURNING send(id)');
SELECT n, loop_over(query) FROM shape ORDER BY n;
SELECT n, fetch_from(query) FROM shape ORDER BY n;
SELECT loop_over('SELECT 100 / (9 - id) FROM job ORDER BY id');
SELECT fetch_from('SELECT 100 / (4 - id) FROM job ORDER BY id');
SELECT fetch_from('SELECT 100 / (3 - id) FROM job ORDER BY id');
-- A query keeps the rows of its start. A lock leaves out those that the transaction has changed.
CREATE FUNCTION changing(query text) RETURNS text LANGUAGE plpgsql AS $$ DECLARE n int; total int := 0; BEGIN FOR n IN EXECUTE query LOOP total := total + n; IF n = 1 THEN DELETE FROM job WHERE id IN (5, 20); UPDATE job SET prio = prio WHERE id = 70; INSERT INTO job VALUES (1000, 0); BEGIN DELETE FROM job WHERE id = 80; RAISE 'undo'; EXCEPTION WHEN others THEN END; END IF; END LOOP; RAISE '%', total; EXCEPTION WHEN raise_exception THEN RETURN sqlerrm; END $$;
SELECT changing('SELECT send(id) FROM job ORDER BY id'), changing('SELECT id FROM job ORDER BY id FOR UPDATE'), changing('SELECT id FROM job ORDER BY prio DESC FOR SHARE SKIP LOCKED');
SELECT changing('SELECT send(id + (SELECT count(*)::int - 1 FROM job i WHERE i.id = o.id)) FROM job o ORDER BY id');
CREATE FUNCTION jobs() RETURNS bigint LANGUAGE sql AS 'SELECT count(*) FROM job';
CREATE FUNCTION sees_insert() RETURNS text LANGUAGE plpgsql AS $$ DECLARE c CURSOR FOR SELECT jobs(), (SELECT count(*) FROM job); a int; b int; BEGIN OPEN c; INSERT INTO job VALUES (101, 0); FETCH c INTO a, b; RETURN a || ' ' || b; END $$;
SELECT sees_insert();
CREATE FUNCTION deleted_meanwhile() RETURNS text LANGUAGE plpgsql AS $$ DECLARE c CURSOR FOR SELECT id FROM job WHERE id < 6 ORDER BY id FOR UPDATE; s text := ''; BEGIN FOR r IN c LOOP s := s || r.id; DELETE FROM job WHERE id = r.id + 1; END LOOP; RETURN s; END $$;
SELECT deleted_meanwhile();
-- A cursor over a write runs whole at its first fetch.
CREATE FUNCTION deleting() RETURNS text LANGUAGE plpgsql AS $$ DECLARE c refcursor; n int; s text; BEGIN OPEN c FOR DELETE FROM job WHERE id > 90 RETURNING id; CLOSE c; s := jobs(); OPEN c FOR DELETE FROM job WHERE id > 90 RETURNING id; FETCH c INTO n; RETURN s || ' ' || jobs(); END $$;
SELECT deleting();
CREATE FUNCTION failed_fetch() RETURNS text LANGUAGE plpgsql AS $$ DECLARE c CURSOR FOR SELECT 1 / (id - 3) FROM job ORDER BY id; n int; BEGIN OPEN c; FETCH c INTO n; BEGIN FETCH c INTO n; EXCEPTION WHEN division_by_zero THEN END; FETCH c INTO n; RETURN n; END $$;
SELECT failed_fetch();
-- The same within one statement.
WITH u AS (UPDATE job SET prio = 0 WHERE id = 1 RETURNING id) SELECT job.* FROM u, job WHERE job.id < 4 FOR UPDATE OF job;
WITH u AS (UPDATE job SET prio = 1 WHERE id = 1 RETURNING id) SELECT * FROM job WHERE id < 4 FOR UPDATE;
WITH old AS (SELECT * FROM job WHERE id = 1 FOR UPDATE), u AS (UPDATE job SET prio = 2 WHERE id = 1 RETURNING prio) SELECT * FROM old, u;
CREATE FUNCTION touch(i int) RETURNS int LANGUAGE sql AS 'UPDATE job SET prio = prio WHERE id = i RETURNING i';
SELECT id, touch(id + 1) FROM job WHERE id BETWEEN 10 AND 14 ORDER BY id FOR UPDATE;
-- A locking loop runs the functions of its FROM once.
CREATE TABLE line (id int PRIMARY KEY);
INSERT INTO line SELECT generate_series(21, 80);
CREATE FUNCTION pop(n int) RETURNS SETOF int LANGUAGE sql AS 'DELETE FROM line WHERE id IN (SELECT id FROM line ORDER BY id LIMIT n) RETURNING id';
CREATE FUNCTION popped() RETURNS text LANGUAGE plpgsql AS $$ DECLARE n int; s text := ''; BEGIN FOR n IN SELECT j.id FROM pop(12) c JOIN job j ON j.id = c ORDER BY 1 FOR UPDATE OF j LOOP s := s || n || ' '; END LOOP; FOR n IN SELECT id FROM job WHERE id IN (SELECT * FROM pop(12)) ORDER BY 1 FOR UPDATE LOOP s := s || n || ' '; END LOOP; RETURN s; END $$;
SELECT popped();
SELECT count(*) FROM line;
