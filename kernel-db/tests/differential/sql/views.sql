-- Views: definition, dependencies, and changes of what they are built on.
CREATE TABLE item (id int PRIMARY KEY, name text, price int, "Kind" text);
CREATE TABLE sale (id int PRIMARY KEY, item int, count int);
INSERT INTO item VALUES (1, 'nail', 2, 'a'), (2, 'saw', 30, 'b'), (3, NULL, NULL, NULL);
INSERT INTO sale VALUES (1, 1, 100), (2, 1, 50), (3, 2, 1);
CREATE VIEW everything AS SELECT * FROM item;
CREATE VIEW cheap (number, label) AS SELECT id, name, price FROM item WHERE price < 10;
CREATE VIEW totals AS SELECT name, sum(count * price) FROM item JOIN sale ON item = item.id GROUP BY name;
CREATE VIEW best (what) AS SELECT name FROM totals ORDER BY sum DESC LIMIT 1;
CREATE VIEW constants (a, b) AS VALUES (1, 'x'), (2, NULL);
CREATE VIEW merged AS SELECT * FROM item LEFT JOIN sale USING (id);
CREATE VIEW hiding AS WITH item AS (SELECT id + 10 AS id FROM item) SELECT * FROM item;
CREATE VIEW sold AS SELECT i.* FROM item i WHERE EXISTS (SELECT 1 FROM sale WHERE item = i.id AND count > price);
SELECT * FROM everything;
SELECT * FROM cheap;
SELECT * FROM totals;
SELECT * FROM best;
SELECT * FROM constants;
SELECT * FROM merged;
SELECT * FROM hiding;
SELECT * FROM sold;
CREATE VIEW signs AS SELECT - -id AS n FROM item;
SELECT * FROM signs;
SELECT public.cheap.label FROM cheap;
SELECT x, y FROM cheap AS c (x, y);

-- Conditions on a view.
SELECT * FROM everything WHERE id = 2;
SELECT * FROM everything WHERE id IN (1, 3) AND name IS NULL;
SELECT * FROM cheap WHERE number = 2;
SELECT * FROM best WHERE what = 'saw';
SELECT * FROM merged WHERE count IS NULL OR id = 1;
SELECT s.id, e.name FROM sale s LEFT JOIN everything e ON e.id = s.item AND e.price > 10;
SELECT s.id, e.name FROM sale s RIGHT JOIN everything e ON e.id = s.item AND e.price > 10;
SELECT s.id FROM sale s LEFT JOIN cheap c ON c.number = s.item WHERE c.number IS NULL;
SELECT e.name FROM sale s JOIN everything e ON e.id = s.id WHERE s.id = 2;
SELECT id, (SELECT name FROM everything e WHERE e.id = sale.item) FROM sale;
WITH item AS (SELECT 0 AS id) SELECT id FROM everything;
CREATE FUNCTION label_of(name int) RETURNS text LANGUAGE plpgsql AS $$ BEGIN RETURN (SELECT label FROM cheap WHERE number = $1); END $$;
SELECT label_of(1), label_of(2);

-- Errors.
CREATE VIEW cheap AS SELECT 1;
CREATE VIEW item AS SELECT 1;
CREATE OR REPLACE VIEW item AS SELECT 1;
CREATE TABLE cheap (a int);
CREATE VIEW wrong AS SELECT 1 AS a, 2 AS a;
CREATE VIEW wrong (a, b) AS SELECT 1;
CREATE VIEW wrong AS SELECT * FROM nowhere;
CREATE VIEW wrong AS SELECT nothing FROM item;
CREATE VIEW nowhere.wrong AS SELECT 1;
DROP VIEW item;
DROP VIEW nowhere;
DROP VIEW IF EXISTS nowhere, nowhere.either;

-- Replacing and renaming.
CREATE OR REPLACE VIEW constants AS SELECT 5 AS a;
CREATE OR REPLACE VIEW constants AS SELECT 5 AS a, 'y' AS c;
CREATE OR REPLACE VIEW constants AS SELECT 5 AS a, 6 AS b;
CREATE OR REPLACE VIEW constants AS SELECT 5 AS a, 'y' AS b, true AS c;
SELECT * FROM constants;
ALTER VIEW totals RENAME TO revenue;
ALTER VIEW revenue RENAME COLUMN name TO article;
ALTER VIEW revenue RENAME COLUMN nothing TO other;
ALTER VIEW revenue RENAME COLUMN article TO sum;
ALTER VIEW revenue RENAME TO item;
ALTER VIEW IF EXISTS totals RENAME TO other;
SELECT * FROM revenue;
SELECT * FROM best;
SELECT * FROM totals;
CREATE FUNCTION twice(n int) RETURNS int LANGUAGE sql AS 'SELECT 2 * n';
CREATE VIEW doubled AS SELECT d.twice FROM (SELECT twice(price) FROM item) d;
ALTER FUNCTION twice(n int) RENAME TO times_two;
SELECT * FROM doubled;

-- Changes of the tables.
ALTER TABLE item ADD COLUMN count int DEFAULT 0;
ALTER TABLE sale ADD COLUMN price int, ADD COLUMN note text;
ALTER TABLE item RENAME COLUMN price TO cost;
ALTER TABLE item RENAME TO article;
ALTER TABLE article RENAME COLUMN name TO "Title";
SELECT * FROM everything;
SELECT * FROM revenue;
SELECT * FROM merged;
SELECT * FROM sold;
SELECT * FROM hiding;
ALTER TABLE sale DROP COLUMN price, ALTER COLUMN note TYPE varchar(5);
ALTER TABLE article ALTER COLUMN cost TYPE bigint;
ALTER TABLE article DROP COLUMN "Kind";
ALTER TABLE article DROP COLUMN "Kind" CASCADE;
SELECT * FROM everything;
SELECT * FROM cheap;
TRUNCATE sale;
SELECT * FROM revenue;
ALTER TABLE cheap RENAME TO cheaper;
ALTER TABLE cheaper RENAME TO cheap;

-- Comments.
COMMENT ON VIEW cheap IS 'a view';
COMMENT ON COLUMN public.cheap.label IS 'it''s a column';
COMMENT ON TABLE article IS 'a table';
COMMENT ON COLUMN article.cost IS 'gone';
COMMENT ON COLUMN article.cost IS NULL;
COMMENT ON INDEX item_pkey IS 'an index';
COMMENT ON CONSTRAINT item_pkey ON article IS 'a constraint';
COMMENT ON FUNCTION times_two(n integer) IS 'a function';
COMMENT ON TABLE cheap IS 'wrong';
COMMENT ON VIEW article IS 'wrong';
COMMENT ON COLUMN article.nothing IS 'wrong';
COMMENT ON CONSTRAINT nothing ON article IS 'wrong';
COMMENT ON SCHEMA nowhere IS 'wrong';
COMMENT ON TYPE nothing IS 'wrong';
SELECT description FROM pg_description WHERE objoid >= 16384;

-- Dependencies.
DROP FUNCTION times_two;
DROP TABLE sale;
DROP VIEW revenue;
DROP VIEW revenue, best;
SELECT * FROM best;
CREATE VIEW on_top AS SELECT * FROM cheap;
DROP VIEW cheap CASCADE;
SELECT * FROM on_top;
