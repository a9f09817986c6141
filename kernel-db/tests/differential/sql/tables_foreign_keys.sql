-- Foreign keys: checks, actions, deferral, and the DDL around them.
CREATE TABLE p (id int PRIMARY KEY, code text UNIQUE, note text);
CREATE TABLE c (id int PRIMARY KEY, p bigint REFERENCES p, code varchar(3), FOREIGN KEY (code) REFERENCES p (code));
INSERT INTO p VALUES (1, 'a'), (2, 'b'), (3, 'c'), (4, NULL);
INSERT INTO c VALUES (11, 1, 'b'), (12, 1, NULL), (13, NULL, NULL);
INSERT INTO c VALUES (14, 9, NULL);
INSERT INTO c VALUES (14, 5000000000, NULL);
INSERT INTO c VALUES (14, 1, 'z');
INSERT INTO c SELECT 20 + n, n FROM generate_series(1, 5) n;
INSERT INTO c VALUES (11, 1) ON CONFLICT (id) DO UPDATE SET p = 9;
UPDATE c SET p = 9 WHERE id = 12;
UPDATE c SET p = 3 WHERE id = 12;
DELETE FROM p WHERE id = 1;
DELETE FROM p WHERE id = 2;
UPDATE p SET id = 8 WHERE id = 3;
UPDATE p SET code = 'x' WHERE id = 2;
INSERT INTO p VALUES (2) ON CONFLICT (id) DO UPDATE SET code = 'x';
UPDATE p SET note = 'fine', id = id, code = code;
UPDATE p SET id = 7 WHERE id = 2;
DELETE FROM p WHERE id = 4;
WITH parent AS (INSERT INTO p VALUES (5) RETURNING id) INSERT INTO c SELECT 15, id FROM parent;
WITH child AS (DELETE FROM c WHERE id = 15) DELETE FROM p WHERE id = 5;
SELECT * FROM c ORDER BY id;

-- Definitions that are refused.
CREATE TABLE bad (a int REFERENCES nothing);
CREATE TABLE bad (a text REFERENCES p (note));
CREATE TABLE bad (a text REFERENCES p);
CREATE TABLE bad (a int REFERENCES p (nothing));
CREATE TABLE bad (a int, b int, FOREIGN KEY (a, b) REFERENCES p);
CREATE TABLE bad (a int REFERENCES bad);
CREATE TABLE bad (a int REFERENCES p NOT DEFERRABLE INITIALLY DEFERRED);
CREATE TABLE bad (a int REFERENCES p MATCH PARTIAL);

-- Dependencies.
DROP TABLE p;
TRUNCATE p;
ALTER TABLE p DROP CONSTRAINT p_pkey;
ALTER TABLE p DROP CONSTRAINT p_code_key;
ALTER TABLE p DROP code;
ALTER TABLE p ALTER id TYPE text;
ALTER TABLE p ALTER id TYPE bigint USING id + 100;
ALTER TABLE p ALTER id TYPE bigint;
ALTER TABLE p DROP code CASCADE;
ALTER TABLE p RENAME id TO k;
INSERT INTO c VALUES (16, 1, 'z');
CREATE INDEX by_parent ON c (p DESC, code);
DELETE FROM p WHERE k = 3;
DROP INDEX by_parent;
DELETE FROM p WHERE k = 3;
ALTER TABLE c DROP CONSTRAINT c_p_fkey;
DELETE FROM p WHERE k = 3;
ALTER TABLE c ADD FOREIGN KEY (p) REFERENCES p;
ALTER TABLE c ADD CONSTRAINT late FOREIGN KEY (p) REFERENCES p NOT VALID;
UPDATE c SET code = 'q';
INSERT INTO c VALUES (17, 3);
ALTER TABLE c VALIDATE CONSTRAINT late;
INSERT INTO p VALUES (3);
ALTER TABLE c VALIDATE CONSTRAINT late;
ALTER TABLE c ADD other int DEFAULT 99 REFERENCES p;
TRUNCATE p CASCADE;
SELECT count(*) FROM c;
TRUNCATE c, p;
DROP TABLE p CASCADE;
INSERT INTO c VALUES (1, 1);
DROP TABLE c;

-- Actions, with a composite key in another order than the parent's.
CREATE TABLE p (a int, b text, PRIMARY KEY (a, b));
CREATE TABLE follows (id int, a int, b varchar(2), PRIMARY KEY (a, id), FOREIGN KEY (b, a) REFERENCES p (b, a) ON DELETE CASCADE ON UPDATE CASCADE);
CREATE TABLE below (a int, id int, FOREIGN KEY (a, id) REFERENCES follows ON UPDATE CASCADE ON DELETE CASCADE);
CREATE TABLE nulls (id int PRIMARY KEY, a int, b text, FOREIGN KEY (a, b) REFERENCES p ON DELETE SET NULL (b) ON UPDATE SET NULL);
CREATE TABLE defaults (id int PRIMARY KEY, a int DEFAULT 0, b text DEFAULT 'z', FOREIGN KEY (a, b) REFERENCES p MATCH FULL ON DELETE SET DEFAULT ON UPDATE SET DEFAULT);
INSERT INTO p VALUES (0, 'z'), (1, 'a'), (2, 'b'), (3, 'c');
INSERT INTO follows VALUES (1, 1, 'a'), (2, 1, 'a'), (3, 2, 'b'), (4, 3, 'c'), (5, 9, NULL);
INSERT INTO below VALUES (1, 1), (1, 1), (2, 3), (3, 4);
INSERT INTO nulls VALUES (1, 1, 'a'), (2, 2, 'b'), (3, 3, 'c');
INSERT INTO defaults VALUES (1, 1, 'a'), (2, 2, 'b'), (3, NULL, NULL);
INSERT INTO defaults VALUES (4, 1, NULL);
UPDATE p SET b = 'long' WHERE a = 1;
UPDATE p SET a = 6, b = 'f' WHERE a = 1;
DELETE FROM p WHERE a = 2;
DELETE FROM p WHERE a = 0;
SELECT * FROM follows ORDER BY id;
SELECT * FROM below ORDER BY id;
SELECT * FROM nulls ORDER BY id;
SELECT * FROM defaults ORDER BY id;
ALTER TABLE nulls ADD CHECK (id <> 3 OR b IS NOT NULL);
DELETE FROM p WHERE a = 3;
DROP TABLE follows, p, below, nulls, defaults;

-- A table that refers to itself: the check comes at the end of the statement.
CREATE TABLE tree (id int PRIMARY KEY, up int REFERENCES tree ON DELETE CASCADE ON UPDATE CASCADE);
INSERT INTO tree VALUES (3, 2), (2, 1), (1, 1);
UPDATE tree SET id = id + 10;
SELECT * FROM tree ORDER BY id;
INSERT INTO tree SELECT n, n - 1 FROM generate_series(14, 300) n;
INSERT INTO tree SELECT n, 300 FROM generate_series(301, 1000) n;
INSERT INTO tree SELECT n + 1000, n FROM generate_series(301, 1000) n;
DELETE FROM tree WHERE id = 13;
SELECT * FROM tree ORDER BY id;
DROP TABLE tree;

-- Deferral.
CREATE TABLE p (id int PRIMARY KEY);
CREATE TABLE late (id int PRIMARY KEY, p int CONSTRAINT late_key REFERENCES p DEFERRABLE INITIALLY DEFERRED);
CREATE TABLE early (id int PRIMARY KEY, p int CONSTRAINT early_key REFERENCES p DEFERRABLE);
CREATE TABLE strict (id int PRIMARY KEY, p int REFERENCES p ON DELETE RESTRICT INITIALLY DEFERRED);
INSERT INTO late VALUES (1, 1);
DO $$ BEGIN INSERT INTO late VALUES (1, 1); INSERT INTO p VALUES (1); END $$;
DO $$ BEGIN INSERT INTO late VALUES (2, 2); UPDATE late SET p = 1; END $$;
DO $$ BEGIN DELETE FROM p; INSERT INTO p VALUES (1); END $$;
DELETE FROM p;
DO $$ BEGIN INSERT INTO early VALUES (1, 2); INSERT INTO p VALUES (2); END $$;
DO $$ BEGIN SET CONSTRAINTS early_key DEFERRED; INSERT INTO early VALUES (1, 2); INSERT INTO p VALUES (2); END $$;
DO $$ BEGIN INSERT INTO late VALUES (3, 3); SET CONSTRAINTS ALL IMMEDIATE; INSERT INTO p VALUES (3); END $$;
DO $$ BEGIN SET CONSTRAINTS ALL IMMEDIATE; INSERT INTO late VALUES (3, 3); INSERT INTO p VALUES (3); END $$;
DO $$ BEGIN INSERT INTO late VALUES (3, 3); SET CONSTRAINTS early_key IMMEDIATE; INSERT INTO p VALUES (3); END $$;
DO $$ BEGIN INSERT INTO late VALUES (4, 4); BEGIN INSERT INTO p VALUES (4); SET CONSTRAINTS ALL IMMEDIATE; RAISE 'undo'; EXCEPTION WHEN raise_exception THEN NULL; END; END $$;
DO $$ BEGIN INSERT INTO late VALUES (4, 1); ALTER TABLE late ADD x int; END $$;
DO $$ BEGIN SET CONSTRAINTS p_pkey DEFERRED; END $$;
DO $$ BEGIN SET CONSTRAINTS nothing DEFERRED; END $$;
INSERT INTO strict VALUES (1, 3);
DO $$ BEGIN DELETE FROM p WHERE id = 3; INSERT INTO p VALUES (3); END $$;
ALTER TABLE late ALTER CONSTRAINT late_key NOT DEFERRABLE;
DO $$ BEGIN INSERT INTO late VALUES (5, 5); INSERT INTO p VALUES (5); END $$;
SELECT * FROM late ORDER BY id;

-- A key that changes to an equal value is passed on.
CREATE TABLE rate (value numeric PRIMARY KEY);
CREATE TABLE rate_follows (id int PRIMARY KEY, value numeric REFERENCES rate ON UPDATE CASCADE);
CREATE TABLE rate_keyed (value numeric PRIMARY KEY REFERENCES rate ON UPDATE CASCADE);
CREATE TABLE rate_stays (id int PRIMARY KEY, value numeric REFERENCES rate);
INSERT INTO rate VALUES (1.0);
INSERT INTO rate_follows VALUES (1, 1.0);
INSERT INTO rate_keyed VALUES (1.0);
INSERT INTO rate_stays VALUES (1, 1.0);
UPDATE rate SET value = 1.00;
SELECT r.value::text, f.value::text, k.value::text, s.value::text FROM rate r, rate_follows f, rate_keyed k, rate_stays s;
