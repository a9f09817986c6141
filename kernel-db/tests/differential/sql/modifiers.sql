-- A modifier is part of a row type: in results, in casts, in rows from JSON and in the rows of triggers.
CREATE TABLE item (id int PRIMARY KEY, price numeric(6,2), code varchar(3));
INSERT INTO item VALUES (1, 33.33, 'a');
CREATE TYPE part AS (id int, price numeric(6,2), code varchar(3));
CREATE VIEW shown AS SELECT * FROM item;
CREATE TABLE wide (id int PRIMARY KEY, c char(3), t timestamp(0), i interval day, b bit(2), a numeric(3,1)[], p part);

-- The results of SQL functions.
CREATE FUNCTION gross() RETURNS SETOF item LANGUAGE sql AS 'SELECT id, price * 1.19, code FROM item WHERE id = 1';
SELECT price FROM gross();
SELECT gross()::text;
CREATE FUNCTION one(p numeric, c text) RETURNS item LANGUAGE sql AS 'SELECT 1, p, c';
SELECT * FROM one(1.005, 'ab    ');
SELECT (one(1, 'a')).price, one(2, NULL)::text, to_jsonb(one(2, NULL));
SELECT * FROM one(12345, 'a');
SELECT * FROM one(1, 'toolong');
CREATE FUNCTION parts() RETURNS SETOF part LANGUAGE sql AS $$ SELECT 1, 1.005, 'a' UNION ALL SELECT 2, NULL, NULL $$;
SELECT * FROM parts() ORDER BY 1;
CREATE FUNCTION of_view() RETURNS SETOF shown LANGUAGE sql AS $$ SELECT 1, 1.005, 'a' $$;
SELECT * FROM of_view();
CREATE FUNCTION whole() RETURNS item LANGUAGE sql AS $$ SELECT ROW(1, 1.005, 'a')::item $$;
SELECT * FROM whole();
CREATE FUNCTION no_row() RETURNS item LANGUAGE sql AS 'SELECT * FROM item WHERE false';
SELECT no_row() IS NULL, no_row()::text;
CREATE FUNCTION widest() RETURNS wide LANGUAGE sql AS $$
    SELECT 1, 'a'::text, '2024-01-01 10:00:00.7'::timestamp, '1 day 5 hours'::interval, B'10', ARRAY[1.25, NULL],
           ROW(1, 1.005, 'a')::part $$;
SELECT c::text, octet_length(c), t, i, b, a, p::text FROM widest();
-- The modifier of an argument, a scalar result or a column of TABLE is discarded.
CREATE FUNCTION loose(a numeric(3,1)) RETURNS TABLE (p numeric(3,1)) LANGUAGE sql AS 'SELECT a';
SELECT * FROM loose(1.005);
CREATE FUNCTION typed(OUT i item, OUT n int) LANGUAGE sql AS $$ SELECT ROW(1, 1.005, 'a')::item, 1 $$;
SELECT (i).price FROM typed();
-- A function follows its table.
CREATE TABLE rate (r numeric(4,1));
CREATE FUNCTION third() RETURNS rate LANGUAGE sql AS 'SELECT 1 / 3.0';
SELECT r FROM third();
ALTER TABLE rate ALTER r TYPE numeric(6,3);
SELECT r FROM third();
CREATE TABLE gross_copy AS SELECT * FROM gross();
INSERT INTO gross_copy VALUES (2, 1.005, 'a');
SELECT * FROM gross_copy ORDER BY id;

-- The results of PL/pgSQL functions.
CREATE FUNCTION pl_row(p numeric, c varchar) RETURNS item LANGUAGE plpgsql AS $$
BEGIN RETURN ROW(1, p::numeric(6,2), c::varchar(3)); END $$;
SELECT * FROM pl_row(1.005, 'a');
CREATE FUNCTION pl_loose(p numeric, c varchar) RETURNS item LANGUAGE plpgsql AS $$ BEGIN RETURN ROW(1, p, c); END $$;
SELECT * FROM pl_loose(1.005, 'a');
SELECT * FROM pl_loose(1, 'toolong');
CREATE FUNCTION pl_next() RETURNS SETOF item LANGUAGE plpgsql AS $$
DECLARE r record;
BEGIN FOR r IN SELECT id, price * 1.19 AS price, code FROM item LOOP RETURN NEXT r; END LOOP; END $$;
-- differs: PL/pgSQL converts a returned row to the modifiers of its type; PostgreSQL gives 42804
SELECT * FROM pl_next();
CREATE FUNCTION pl_query() RETURNS SETOF item LANGUAGE plpgsql AS $$
BEGIN RETURN QUERY SELECT id, price * 1.19, code FROM item; END $$;
-- differs: PL/pgSQL converts a returned row to the modifiers of its type; PostgreSQL gives 42804
SELECT * FROM pl_query();
CREATE FUNCTION pl_fitted() RETURNS SETOF part LANGUAGE plpgsql AS $$
BEGIN RETURN QUERY SELECT id, (price * 1.19)::numeric(6,2), code FROM item; RETURN QUERY EXECUTE 'SELECT * FROM item'; END $$;
SELECT * FROM pl_fitted();

-- Casts.
SELECT ROW(1, 1.005, 'toolong')::item::text;
SELECT '(1,1.005,a)'::item::text;
SELECT '(1,1,toolong)'::item;
SELECT ARRAY[ROW(1, 1.005, 'a')]::item[]::text;
SELECT q::item::text FROM (SELECT 1, 1.005, 'toolong'::text) q;
SELECT q::item::text FROM (SELECT 1, 1.005, 'a'::text) q;
CREATE FUNCTION price_of(i item) RETURNS numeric LANGUAGE sql AS 'SELECT i.price';
SELECT price_of(ROW(1, 1.005, 'a'));
SELECT price_of(ROW(1, 1, 'toolong'));
SELECT price_of(q) FROM (SELECT 1, 1.005, 'a'::text) q;

-- Rows from JSON.
SELECT jsonb_populate_record(item, '{"price": 1.005}')::text FROM item;
SELECT json_populate_record(item, '{"code": "toolong"}')::text FROM item;
SELECT (jsonb_populate_record(i, '{"price": 1.005}')).price FROM item i;
SELECT r.* FROM item i, jsonb_populate_record(i, '{"price": 1.005}') r;
SELECT r.* FROM item i, jsonb_populate_recordset(i, '[{"price": 1.005}, {"id": 7}]') r;
SELECT jsonb_populate_record(s, '{"price": 1.005}')::text FROM shown s;
SELECT jsonb_populate_record(g, '{"price": 1.005}')::text FROM gross() g;
SELECT jsonb_populate_record(one(1, 'a'), '{"price": 1.005}')::text;
SELECT jsonb_populate_record(w, '{"price": 1.005}')::text FROM (SELECT i AS w FROM item i) q;
SELECT jsonb_populate_record(q, '{"price": 1.005}')::text FROM (SELECT id, price FROM item) q;
SELECT jsonb_populate_record(q, '{"p": 1.005}')::text FROM (SELECT id::numeric(3,1) AS p FROM item) q;
SELECT jsonb_populate_record(jsonb_populate_record(i, '{"id": 2}'), '{"price": 1.005}')::text FROM item i;
INSERT INTO wide (id) VALUES (1);
SELECT jsonb_populate_record(wide, '{"c": "a", "t": "2024-01-01 10:00:00.7", "i": "3", "a": [1.25], "p": {"price": 1.005}}')::text FROM wide;
SELECT * FROM jsonb_to_record('{"a": [1.25], "p": {"price": 1.005}, "c": "a"}') AS r (a numeric(3,1)[], p item, c char(2));
SELECT * FROM json_to_recordset('[{"c": "toolong"}]') AS r (c varchar(3));
CREATE DOMAIN cents AS numeric(6,2);
SELECT * FROM json_to_record('{"c": 1.005}') AS r (c cents);

-- Domains in rows from JSON.
CREATE TYPE span AS (low int, high int);
CREATE DOMAIN ordered AS span CHECK ((VALUE).low <= (VALUE).high);
SELECT jsonb_populate_record(NULL::ordered, '{"low": 1, "high": 2}')::text;
SELECT jsonb_populate_record(NULL::ordered, '{"low": 5, "high": 1}');
SELECT json_populate_record(ROW(1, 2)::ordered, '{"low": 5}');
SELECT * FROM jsonb_populate_recordset(NULL::ordered, '[{"low": 1, "high": 2}]');
SELECT * FROM jsonb_populate_recordset(NULL::ordered, '[{"low": 1, "high": 2}, {"low": 5, "high": 1}]');
CREATE DOMAIN positive AS int CHECK (VALUE > 0);
CREATE TABLE stock (id int PRIMARY KEY, n positive, o ordered);
INSERT INTO stock VALUES (1, 1, (1, 2));
SELECT jsonb_populate_record(stock, '{"n": 0}')::text FROM stock;
SELECT jsonb_populate_record(stock, '{"o": {"low": 5}}')::text FROM stock;
SELECT jsonb_populate_record(o, '{"low": 5}')::text FROM stock;
SELECT jsonb_populate_record(stock, '{"n": 2}')::text FROM stock;

-- The rows that triggers return.
CREATE FUNCTION patch() RETURNS trigger LANGUAGE plpgsql AS $$ BEGIN RETURN jsonb_populate_record(NEW, TG_ARGV[0]::jsonb); END $$;
CREATE TRIGGER patch BEFORE INSERT ON item FOR EACH ROW EXECUTE FUNCTION patch('{"code": "toolong"}');
INSERT INTO item VALUES (4) RETURNING code;
CREATE OR REPLACE TRIGGER patch BEFORE INSERT OR UPDATE ON item FOR EACH ROW EXECUTE FUNCTION patch('{"price": 1.005}');
INSERT INTO item VALUES (4) RETURNING price;
UPDATE item SET code = 'b' WHERE id = 4 RETURNING price;
DROP TRIGGER patch ON item;
CREATE TRIGGER patch INSTEAD OF INSERT ON shown FOR EACH ROW EXECUTE FUNCTION patch('{"price": 1.005}');
INSERT INTO shown VALUES (5) RETURNING price;
CREATE FUNCTION peek() RETURNS trigger LANGUAGE plpgsql AS $$
BEGIN NEW.id := (jsonb_populate_record(NEW, '{"price": 1.005}')).price * 1000; RETURN NEW; END $$;
CREATE OR REPLACE TRIGGER patch INSTEAD OF INSERT ON shown FOR EACH ROW EXECUTE FUNCTION peek();
INSERT INTO shown VALUES (5) RETURNING id;
CREATE FUNCTION other_row() RETURNS trigger LANGUAGE plpgsql AS $$ BEGIN RETURN ROW(NEW.id, 1.005, 'a'::varchar); END $$;
CREATE TRIGGER other_row BEFORE INSERT ON item FOR EACH ROW EXECUTE FUNCTION other_row();
-- differs: PL/pgSQL converts a returned row to the modifiers of its type; PostgreSQL gives 42804
INSERT INTO item VALUES (6) RETURNING price;
DROP TRIGGER other_row ON item;
SELECT * FROM item WHERE id <> 6 ORDER BY id;

-- Every way to assign a column applies its modifier.
CREATE TABLE parent (k numeric PRIMARY KEY);
CREATE TABLE fitted (
    id int PRIMARY KEY, n numeric(4,1) DEFAULT 1.25, h numeric(3,-2), f numeric(2,4), c char(3) DEFAULT 'ä', a varchar(2)[],
    t timestamptz(0), i interval hour, d cents, k numeric(4,1) REFERENCES parent ON UPDATE CASCADE,
    g numeric(4,1) GENERATED ALWAYS AS (n / 3) STORED);
INSERT INTO parent VALUES (1);
INSERT INTO fitted (id, h, f, a, t, i, d, k) VALUES (1, 1250, 0.00125, '{ab,NULL}', 'infinity', '90 minutes', 1.005, 1);
INSERT INTO fitted (id, n, h, f) VALUES (2, 'NaN', 0, 0), (3, 0, 49, 0.00001);
INSERT INTO fitted (id, n) SELECT 4, 2.25 ON CONFLICT (id) DO UPDATE SET n = excluded.n * 1.11;
INSERT INTO fitted (id, n) VALUES (4, 2.25) ON CONFLICT (id) DO UPDATE SET n = excluded.n * 1.11;
UPDATE fitted SET a[2] = 'cd   ', (n, c) = (SELECT 3.33, 'öü') WHERE id = 1;
UPDATE fitted SET a[2] = 'long' WHERE id = 1;
UPDATE fitted SET n = n / 7, t = '2024-01-01 10:00:00.7+00' WHERE id = 4;
MERGE INTO fitted USING (VALUES (3, 5.55), (5, 6.66)) v (id, n) ON fitted.id = v.id
    WHEN MATCHED THEN UPDATE SET n = v.n WHEN NOT MATCHED THEN INSERT (id, n) VALUES (v.id, v.n);
UPDATE parent SET k = 2;
ALTER TABLE fitted ALTER d TYPE numeric(3,1), ADD e numeric(3,1) DEFAULT 1.25;
SELECT id, n, h, f, c, a::text, t, i, d, k, g, e FROM fitted ORDER BY id;

-- NULL in a result whose domain has NOT NULL.
CREATE DOMAIN present AS int NOT NULL;
CREATE FUNCTION out_one(OUT a present) LANGUAGE sql AS 'SELECT NULL::int';
SELECT out_one();
CREATE FUNCTION out_two(n int, OUT a present, OUT b int) LANGUAGE sql AS 'SELECT n, 1';
SELECT * FROM out_two(1);
SELECT * FROM out_two(NULL);
CREATE FUNCTION out_none(OUT a present, OUT b int) LANGUAGE sql AS 'SELECT 1, 1 WHERE false';
SELECT * FROM out_none();
CREATE FUNCTION out_one_none(OUT a present) LANGUAGE sql AS 'SELECT 1 WHERE false';
SELECT out_one_none();
CREATE FUNCTION scalar_none() RETURNS present LANGUAGE sql AS 'SELECT 1 WHERE false';
SELECT scalar_none();
CREATE FUNCTION out_unset(OUT a present, OUT b int) LANGUAGE plpgsql AS 'BEGIN b := 1; END';
SELECT * FROM out_unset();
CREATE FUNCTION out_one_unset(OUT a present) LANGUAGE plpgsql AS 'BEGIN END';
SELECT out_one_unset();
CREATE FUNCTION out_assigned(OUT a present, OUT b int) LANGUAGE plpgsql AS 'BEGIN a := NULL; END';
SELECT * FROM out_assigned();
CREATE FUNCTION set_null() RETURNS SETOF present LANGUAGE sql AS 'SELECT NULL::int';
SELECT * FROM set_null();
CREATE FUNCTION table_null() RETURNS TABLE (a present, b int) LANGUAGE sql AS 'SELECT NULL::int, 1';
SELECT * FROM table_null();
CREATE FUNCTION table_unset() RETURNS TABLE (a present, b int) LANGUAGE plpgsql AS 'BEGIN RETURN NEXT; END';
SELECT * FROM table_unset();
CREATE TABLE holder (id int PRIMARY KEY, a present);
CREATE FUNCTION row_null() RETURNS holder LANGUAGE sql AS 'SELECT 1, NULL::int';
SELECT * FROM row_null();
CREATE FUNCTION next_null() RETURNS SETOF present LANGUAGE plpgsql AS 'BEGIN RETURN NEXT NULL; END';
SELECT * FROM next_null();
-- An outer join gives NULL the domain without a check.
CREATE FUNCTION joined() RETURNS TABLE (a present, b int) LANGUAGE sql AS
    'SELECT a, v.id FROM (VALUES (1)) v (id) LEFT JOIN holder USING (id)';
SELECT * FROM joined();
CREATE FUNCTION pl_joined() RETURNS TABLE (x present, y int) LANGUAGE plpgsql AS
    'BEGIN RETURN QUERY SELECT a, v.id FROM (VALUES (1)) v (id) LEFT JOIN holder USING (id); END';
SELECT * FROM pl_joined();
CREATE FUNCTION scalar_joined() RETURNS present LANGUAGE sql AS
    'SELECT a FROM (VALUES (1)) v (id) LEFT JOIN holder USING (id)';
SELECT scalar_joined();
CREATE PROCEDURE out_call(OUT a present) LANGUAGE sql AS 'SELECT NULL::int';
CALL out_call(1);
