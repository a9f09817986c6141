-- Deferrable unique constraints.
CREATE TABLE listing (id int PRIMARY KEY, list int, place int, UNIQUE (list, place) DEFERRABLE);
INSERT INTO listing SELECT n, n % 2, n / 2 FROM generate_series(0, 9) n;
UPDATE listing SET place = place + 1;
UPDATE listing SET place = 6 - place WHERE list = 1;
UPDATE listing SET place = 1 WHERE id = 2;
INSERT INTO listing VALUES (10, 5, 5), (11, 5, 5);
INSERT INTO listing VALUES (10, 5, NULL), (11, 5, NULL);
INSERT INTO listing VALUES (12, 0, 1);
WITH gone AS (DELETE FROM listing WHERE id = 0) INSERT INTO listing VALUES (12, 0, 1);
SELECT * FROM listing ORDER BY id;
-- Until the check, the index finds both rows.
BEGIN;
SET CONSTRAINTS listing_list_place_key DEFERRED;
UPDATE listing SET place = 2 WHERE id = 12;
INSERT INTO listing VALUES (13, 0, 2);
SELECT id FROM listing WHERE list = 0 AND place = 2 ORDER BY id;
SELECT count(*) FROM listing a JOIN listing b USING (list, place) WHERE a.id = 13;
SAVEPOINT early;
SET CONSTRAINTS ALL IMMEDIATE;
ROLLBACK TO early;
ALTER TABLE listing ADD note text;
ROLLBACK TO early;
UPDATE listing SET place = 1 WHERE id = 2;
DELETE FROM listing WHERE id = 13;
COMMIT;
SELECT * FROM listing WHERE list = 0 ORDER BY id;
-- The key of this one contains the partition key.
CREATE TABLE seat (hall int, id int, label text, PRIMARY KEY (hall, id), CONSTRAINT one_label UNIQUE (hall, label) INITIALLY DEFERRED);
INSERT INTO seat VALUES (1, 1, 'a'), (1, 2, 'b');
INSERT INTO seat VALUES (1, 3, 'a');
BEGIN;
UPDATE seat SET label = 'b' WHERE hall = 1 AND id = 1;
UPDATE seat SET id = 7 WHERE hall = 1 AND id = 1;
COMMIT;
BEGIN;
SAVEPOINT clean;
INSERT INTO seat VALUES (1, 3, 'a');
ROLLBACK TO clean;
INSERT INTO seat VALUES (1, 1, 'z') ON CONFLICT (hall, id) DO UPDATE SET label = 'b';
INSERT INTO seat VALUES (1, 4, 'b') ON CONFLICT (hall, id) DO NOTHING;
DELETE FROM seat WHERE id IN (2, 4);
COMMIT;
CREATE FUNCTION add_twice() RETURNS void LANGUAGE plpgsql AS $$ BEGIN INSERT INTO seat VALUES (2, 1, 'x'); INSERT INTO seat VALUES (2, 2, 'x'); END $$;
DO $$ BEGIN PERFORM add_twice(); END $$;
DO $$ BEGIN PERFORM add_twice(); UPDATE seat SET label = 'y' WHERE hall = 2 AND id = 2; END $$;
SELECT * FROM seat ORDER BY hall, id;
-- A function that writes row by row, and a referential action.
CREATE FUNCTION next_place() RETURNS int LANGUAGE sql VOLATILE AS 'SELECT count(*)::int % 2 FROM listing WHERE list = 9';
INSERT INTO listing SELECT n, 9, next_place() FROM generate_series(20, 22) n;
CREATE TABLE holder (id int PRIMARY KEY);
CREATE TABLE badge (id int PRIMARY KEY, holder int DEFAULT 0 UNIQUE DEFERRABLE REFERENCES holder ON DELETE SET DEFAULT);
INSERT INTO holder VALUES (0), (1), (2);
INSERT INTO badge VALUES (1, 1), (2, 2);
DELETE FROM holder WHERE id > 0;
DELETE FROM holder WHERE id = 1;
-- Nothing may rely on it.
INSERT INTO listing VALUES (30, 7, 7) ON CONFLICT DO NOTHING;
INSERT INTO listing VALUES (30, 7, 7) ON CONFLICT (list, place) DO NOTHING;
INSERT INTO seat VALUES (3, 1, 'a') ON CONFLICT ON CONSTRAINT one_label DO NOTHING;
CREATE TABLE pointer (list int, place int, FOREIGN KEY (list, place) REFERENCES listing (list, place));
-- Definitions.
CREATE TABLE twice (a int UNIQUE, UNIQUE (a) DEFERRABLE, b int);
CREATE UNIQUE INDEX by_b ON twice (b);
ALTER TABLE twice ADD UNIQUE USING INDEX by_b DEFERRABLE INITIALLY DEFERRED;
CREATE TABLE copy (LIKE seat INCLUDING ALL);
ALTER TABLE listing ADD UNIQUE (list) DEFERRABLE INITIALLY DEFERRED;
SELECT conname, condeferrable, condeferred, pg_get_constraintdef(oid) FROM pg_constraint WHERE contype = 'u' AND conrelid IN ('seat'::regclass, 'twice'::regclass, 'copy'::regclass) ORDER BY 1;
SELECT indimmediate FROM pg_index WHERE indrelid = 'twice'::regclass ORDER BY 1;
