-- Less common forms of definitions and writes.

-- The standard's array types.
CREATE TYPE mood AS ENUM ('sad', 'ok');
CREATE TABLE arrays (a int4 ARRAY, b text ARRAY[3] NOT NULL DEFAULT ARRAY[1], c varchar(3) ARRAY, d numeric(4, 1) ARRAY[2], e double precision ARRAY[1], m mood ARRAY[2]);
ALTER TABLE arrays ADD t timestamp with time zone ARRAY;
SELECT attname, format_type(atttypid, atttypmod) FROM pg_attribute WHERE attrelid = 'arrays'::regclass AND attnum > 0;
SELECT '{1}'::int ARRAY, CAST('{2}' AS int8 ARRAY[1]), ARRAY[3], CASE WHEN true THEN ARRAY[4] END, 5 AS array;
SELECT DISTINCT ON (1) ARRAY[1];
CREATE FUNCTION doubled(a int ARRAY) RETURNS int ARRAY LANGUAGE plpgsql AS $$
DECLARE b int ARRAY := a; n int;
BEGIN FOREACH n IN ARRAY a LOOP b := b || n; END LOOP; RETURN b || ARRAY[0]; END $$;
SELECT doubled(ARRAY[1, 2]);

-- OVERRIDING in MERGE.
CREATE TABLE ident (a int GENERATED ALWAYS AS IDENTITY PRIMARY KEY, b text);
MERGE INTO ident USING (SELECT 1) s ON false WHEN NOT MATCHED THEN INSERT (a, b) VALUES (5, 'x');
MERGE INTO ident USING (SELECT 1) s ON false WHEN NOT MATCHED THEN INSERT (a, b) OVERRIDING SYSTEM VALUE VALUES (5, 'x');
MERGE INTO ident USING (SELECT 1) s ON false WHEN NOT MATCHED THEN INSERT OVERRIDING SYSTEM VALUE VALUES (6, DEFAULT);
MERGE INTO ident USING (SELECT 1) s ON false WHEN NOT MATCHED THEN INSERT OVERRIDING USER VALUE VALUES (7, 'z');
TABLE ident;

-- A change of type reads a column that the same statement drops.
CREATE TABLE split (k int PRIMARY KEY, d text DEFAULT 'none', x text CHECK (x <> ''), y text);
INSERT INTO split VALUES (1, '2024-02-29', '10:30', 'y');
ALTER TABLE split DROP y, ALTER d DROP DEFAULT, ALTER d TYPE timestamp USING (d || ' ' || x)::timestamp, DROP x, ADD x int DEFAULT 7;
TABLE split;
ALTER TABLE split ALTER x TYPE text USING x::text, DROP x;

-- BEFORE triggers run before generated columns are computed.
CREATE TABLE seen (what text, old int, new int);
CREATE TABLE gen (k int PRIMARY KEY, n int, g int GENERATED ALWAYS AS (100 / n) STORED);
CREATE FUNCTION see() RETURNS trigger LANGUAGE plpgsql AS $$
BEGIN
    INSERT INTO seen VALUES (TG_NAME || ' ' || TG_OP, OLD.g, NEW.g);
    IF NEW.n = 0 THEN NEW.n := 50; END IF;
    RETURN NEW;
END $$;
CREATE TRIGGER a BEFORE INSERT OR UPDATE ON gen FOR EACH ROW EXECUTE FUNCTION see();
CREATE TRIGGER b BEFORE UPDATE ON gen FOR EACH ROW EXECUTE FUNCTION see();
CREATE TRIGGER c AFTER INSERT OR UPDATE ON gen FOR EACH ROW EXECUTE FUNCTION see();
INSERT INTO gen VALUES (1, 10), (2, 0) RETURNING *;
UPDATE gen SET n = 0 WHERE k = 1 RETURNING *;
INSERT INTO gen VALUES (2, 5) ON CONFLICT (k) DO UPDATE SET n = excluded.g RETURNING *;
TABLE seen;
DROP TRIGGER a ON gen;
INSERT INTO gen VALUES (2, 4), (3, 4) ON CONFLICT (k) DO UPDATE SET n = excluded.g RETURNING *;
CREATE TABLE gen_key (n int, k int GENERATED ALWAYS AS (n + 1) STORED PRIMARY KEY, g int GENERATED ALWAYS AS (n / 20) STORED REFERENCES gen);
CREATE TRIGGER a BEFORE INSERT OR UPDATE ON gen_key FOR EACH ROW EXECUTE FUNCTION see();
INSERT INTO gen_key VALUES (0);
INSERT INTO gen_key VALUES (90);
UPDATE gen_key SET n = 61 WHERE k = 51;
SELECT * FROM gen_key WHERE k = 62;

-- A view needs the primary key that it groups by.
CREATE TABLE keyed (k int PRIMARY KEY, v text);
CREATE VIEW by_key AS SELECT k, v, count(*) FROM keyed GROUP BY k;
CREATE VIEW above AS SELECT * FROM by_key;
CREATE VIEW by_both AS SELECT k, v FROM keyed GROUP BY k, v;
ALTER TABLE keyed DROP CONSTRAINT keyed_pkey;
ALTER TABLE keyed DROP CONSTRAINT keyed_pkey, ADD PRIMARY KEY (v);
TABLE above;
ALTER TABLE keyed DROP CONSTRAINT keyed_pkey CASCADE;
SELECT to_regclass('by_key'), to_regclass('above'), to_regclass('by_both');

-- A view needs the columns that it reads from a function's rows.
CREATE TABLE source (p int, q int, r int, s int);
CREATE TABLE twin (LIKE source);
CREATE FUNCTION source_rows() RETURNS SETOF source LANGUAGE sql AS 'SELECT * FROM source';
CREATE VIEW in_from AS SELECT p FROM source_rows();
CREATE VIEW in_list AS SELECT (source_rows()).q;
CREATE VIEW in_lateral AS SELECT f.r FROM keyed, LATERAL source_rows() f;
ALTER TABLE source DROP p;
ALTER TABLE source DROP q;
ALTER TABLE source DROP r;
ALTER TABLE source DROP s, DROP p;
ALTER TABLE source ALTER p TYPE text;
ALTER TABLE twin DROP p;
TABLE in_from;
ALTER TABLE source DROP p CASCADE;
SELECT to_regclass('in_from'), to_regclass('in_list');

-- Escapes in the strings that PL/pgSQL reads itself.
CREATE FUNCTION raised(literal text) RETURNS text LANGUAGE plpgsql AS $$
BEGIN
    EXECUTE format('DO %L', 'BEGIN RAISE EXCEPTION ' || literal || '; END');
EXCEPTION
    WHEN raise_exception THEN RETURN SQLERRM;
    WHEN OTHERS THEN RETURN SQLSTATE;
END $$;
SELECT e, raised('E''' || e || '''') FROM unnest(ARRAY['\x41\x4a1\xg', '\101\1011\7', '\u00e9\U0001F600', '\ud83d\ude00', '\xc3\xa9', '\b\f\n\q\\\''', '\xff', '\0', '\u12', '\ud83d', '\u0000']) e;
