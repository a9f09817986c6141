-- A volatile function sees its statement's earlier writes. A stable one and a subquery do not.
CREATE TABLE f (id int PRIMARY KEY, v int);
CREATE INDEX ON f (v);
CREATE FUNCTION nx() RETURNS int LANGUAGE sql AS $$ SELECT coalesce(max(v), 0) + 1 FROM f $$;
CREATE FUNCTION mx() RETURNS int LANGUAGE sql STABLE AS $$ SELECT coalesce(max(v), 0) FROM f $$;
CREATE FUNCTION via_stable() RETURNS int LANGUAGE plpgsql STABLE AS $$ BEGIN RETURN mx(); END $$;
CREATE FUNCTION via_volatile() RETURNS int LANGUAGE plpgsql AS $$ BEGIN RETURN mx(); END $$;
CREATE FUNCTION holding(x int) RETURNS int LANGUAGE sql AS $$ SELECT count(*)::int FROM f WHERE v = x $$;
INSERT INTO f VALUES (1, nx()), (2, nx()) RETURNING v;
INSERT INTO f SELECT g, nx() FROM generate_series(3, 6) g RETURNING v;
INSERT INTO f VALUES (7, mx() + 1), (8, mx() + 1) RETURNING v, mx(), via_stable(), via_volatile();
INSERT INTO f VALUES (9, nx() + (SELECT count(*) FROM f)), (10, nx() + (SELECT count(*) FROM f)) RETURNING v;
INSERT INTO f SELECT id + 100, nx() FROM f ORDER BY id RETURNING id, v;
INSERT INTO f SELECT id + 200, holding(-1) * 0 - 1 FROM f RETURNING holding(-1);
INSERT INTO f VALUES (1, 0), (2, 0) ON CONFLICT (id) DO UPDATE SET v = nx() RETURNING v, mx();
INSERT INTO f VALUES (1, 0), (2, 0) ON CONFLICT (id) DO UPDATE SET v = mx() + 1 RETURNING v;
UPDATE f SET v = mx() + 1 WHERE id < 5 RETURNING v;
UPDATE f SET v = nx() WHERE id < 5 RETURNING v, (SELECT max(v) FROM f);
UPDATE f SET v = -2 WHERE holding(-2) < 3;
DELETE FROM f WHERE v = -2 AND holding(-2) > 1;
SELECT holding(-2);
DELETE FROM f RETURNING 1;
-- The batches of a source, and both directions of an index.
INSERT INTO f SELECT g, g FROM generate_series(1, 40) g;
INSERT INTO f SELECT id + 100, 1000 + holding(0) FROM f;
UPDATE f SET v = -v WHERE id <= 40 RETURNING mx(), (SELECT min(v) FROM f), holding(0);
SELECT count(*), sum(v) FROM f;
-- The parts of WITH and of MERGE.
WITH gone AS (DELETE FROM f WHERE v = 1000 RETURNING id) SELECT count(*), mx(), nx() FROM gone;
MERGE INTO f USING (VALUES (50), (51)) s (id) ON f.id = s.id WHEN NOT MATCHED THEN INSERT VALUES (s.id, nx());
MERGE INTO f USING (VALUES (50), (51)) s (id) ON f.id = s.id WHEN MATCHED THEN UPDATE SET v = mx() + 10;
SELECT * FROM f WHERE id >= 50 ORDER BY id;
-- A query does not see what its functions write.
CREATE FUNCTION clone_row(x int) RETURNS int LANGUAGE sql AS $$ INSERT INTO f VALUES (x + 1000, mx() + 1) RETURNING 0 $$;
SELECT count(clone_row(id)), mx(), (SELECT count(*) FROM f) FROM f;
SELECT count(*), max(v) FROM f;
-- A function must not change a row that its statement has yet to change.
CREATE FUNCTION touch(x int) RETURNS int LANGUAGE sql AS $$ UPDATE f SET v = v + 1 WHERE id = x RETURNING 5 $$;
UPDATE f SET v = touch(id) WHERE id = 50;
UPDATE f SET v = touch(101 - id) WHERE id IN (50, 51);
DELETE FROM f WHERE id = 50 AND touch(id) = 5;
INSERT INTO f VALUES (50, 0) ON CONFLICT (id) DO UPDATE SET v = touch(51) RETURNING v;
SELECT id, v FROM f WHERE v > 0 AND id < 100 ORDER BY id;
-- Triggers follow their volatility, also beside a subquery.
CREATE TABLE g (id int PRIMARY KEY, seen int, n int);
CREATE FUNCTION count_g() RETURNS trigger LANGUAGE plpgsql AS $$ BEGIN NEW.seen := (SELECT count(*) FROM g WHERE n = NEW.n); RETURN NEW; END $$;
CREATE TRIGGER count_g BEFORE INSERT OR UPDATE ON g FOR EACH ROW EXECUTE FUNCTION count_g();
INSERT INTO g VALUES (1, 0, 0), (2, 0, 0), (3, 0, 0) RETURNING seen, (SELECT count(*) FROM g);
UPDATE g SET n = (SELECT max(n) + 1 FROM g x WHERE x.id <= g.id) RETURNING seen, n;
CREATE OR REPLACE FUNCTION count_g() RETURNS trigger LANGUAGE plpgsql STABLE AS $$ BEGIN NEW.seen := (SELECT count(*) FROM g WHERE n = NEW.n); RETURN NEW; END $$;
UPDATE g SET n = 7 RETURNING seen;
-- In row order, unique keys are checked late. The errors are those of an immediate check.
CREATE TABLE late (k int PRIMARY KEY, u int UNIQUE, v int);
CREATE FUNCTION run(q text) RETURNS int LANGUAGE plpgsql AS $$ DECLARE r int; BEGIN EXECUTE q INTO r; RETURN r; END $$;
INSERT INTO late SELECT g, g, run('SELECT 1') FROM generate_series(1, 1200) g;
INSERT INTO late SELECT g, -g, run('SELECT 1') FROM generate_series(2400, 1200, -1) g;
INSERT INTO late SELECT -g, g, run('SELECT 1') FROM generate_series(1203, 1200, -1) g;
INSERT INTO late SELECT g, NULL, run('SELECT 1 / ' || g - 1201) FROM generate_series(1200, 1201) g;
INSERT INTO late SELECT g, NULL, run('SELECT 1 / ' || g - 1201) FROM generate_series(1201, 1200, -1) g;
INSERT INTO late VALUES (2000, 2000, run('SELECT 1')), (2001, 2000, run('SELECT 1'));
-- A later call cannot make room for an earlier row, but an earlier call can for a later one.
INSERT INTO late VALUES (2000, 5, 0), (2001, NULL, run('DELETE FROM late WHERE k = 5 RETURNING 1'));
INSERT INTO late VALUES (5, NULL, 0), (2001, NULL, run('DELETE FROM late WHERE k = 5 RETURNING 1'));
INSERT INTO late VALUES (2001, NULL, run('DELETE FROM late WHERE k = 5 RETURNING 1')), (5, 5, run('SELECT count(*) FROM late'));
DO $$ BEGIN INSERT INTO late VALUES (3000, 0, 0); BEGIN INSERT INTO late VALUES (3001, NULL, 0), (6, NULL, run('SELECT 1')); EXCEPTION WHEN unique_violation THEN INSERT INTO late VALUES (3002, NULL, 0); END; END $$;
SELECT * FROM late WHERE k = 5 OR k NOT BETWEEN 1 AND 1200 ORDER BY k;
