-- Less common spellings. refusals/valid.sql has those that may be refused.
CREATE TABLE zones (id int GENERATED ALWAYS AS IDENTITY PRIMARY KEY, top varchar(9));
CREATE VIEW shown AS SELECT id, top FROM zones settings;
INSERT INTO shown OVERRIDING SYSTEM VALUE VALUES (11, 'a'), (12, 'B'), (13, 'é'), (14, NULL);
INSERT INTO shown (top, id) OVERRIDING SYSTEM VALUE VALUES ('a b', 15);
SELECT top, top ~<~ 'a', top ~<=~ 'a', top ~>=~ 'a', top ~>~ 'a' FROM zones;
SELECT top FROM zones WHERE top ~>~ 'B' ORDER BY 1 USING ~<~ LIMIT 2;
SELECT top FROM zones ORDER BY top USING ~>~;
SELECT 1 ~<~ 2;
CREATE TABLE padded (k int PRIMARY KEY, c char(4), d char(2), v varchar(4), t text);
INSERT INTO padded VALUES (1, 'ab', 'ab', 'ab ', 'ab '), (2, 'ab', 'a', 'ab', 'ab'), (3, E'a\t', 'a', 'a ', 'a ');
SELECT c ~<~ 'ab ', c ~<=~ 'ab ', c ~>=~ 'ab ', c ~>~ 'ab ', 'ab ' ~>~ c FROM padded ORDER BY k;
SELECT c ~<~ d, c ~>~ d, c ~<~ v, c ~>=~ v, v ~>~ c, c ~<~ t, t ~>~ c, v ~<~ 'ab ', 'ab' ~<~ 'ab ' FROM padded ORDER BY k;
SELECT c ~~ 'ab', c ~~ 'ab  ', c !~~ 'ab', c ~~* 'AB', c !~~* 'AB__', c ^@ 'ab ', c SIMILAR TO 'ab', c LIKE d FROM padded ORDER BY k;
SELECT sample.id sort, start.top view FROM zones sample JOIN shown start USING (id);
SELECT top FROM zones WHERE id BETWEEN ASYMMETRIC 11 AND 12 AND top ILIKE SOME (ARRAY['b', NULL]) GROUP BY ALL top;
MERGE INTO ONLY zones USING (SELECT 14 AS n) output ON id = n WHEN MATCHED THEN DELETE;
SELECT pg_catalog.int4 '1', bpchar(2) 'abc', name E'a\tb', oid $x$7$x$;
SELECT ROW(x.*, z.*)::text FROM generate_series(10, 11) x LEFT JOIN zones z ON id = x;
SELECT parse_ident('a.b[]', strict => false);
DROP FUNCTION IF EXISTS absent(no_such_type);

-- SET and RESET in PL/pgSQL, which leave FOUND alone.
CREATE SCHEMA aside;
CREATE TABLE aside.zones (id int);
CREATE FUNCTION switches() RETURNS text LANGUAGE plpgsql AS $$
DECLARE seen text;
BEGIN
  SET LOCAL app.note = 'it''s';
  SET lock_timeout TO 2000;
  seen := concat_ws(' ', FOUND, current_setting('app.note'), current_setting('lock_timeout'), (SELECT count(*) FROM zones));
  RESET lock_timeout;
  SET LOCAL search_path TO aside, public;
  RETURN concat_ws(' ', seen, current_setting('lock_timeout'), (SELECT count(*) FROM zones));
END $$;
SELECT switches();
SELECT count(*) FROM zones;
DO $$ BEGIN SET no_such_setting = 1; END $$;
DO $$ BEGIN SET lock_timeout = 'soon'; END $$;
DO $$ BEGIN CREATE SCHEMA aside; EXCEPTION WHEN duplicate_schema THEN RAISE exclusion_violation; END $$;
DROP SCHEMA aside CASCADE;
