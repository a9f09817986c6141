-- Enumerated types.

CREATE TYPE mood AS ENUM ('sad', 'ok', 'it''s great');
CREATE TYPE nothing AS ENUM ();
CREATE TYPE size AS ENUM ('s', 'm');
CREATE TYPE mood AS ENUM ('x');
CREATE TYPE twice AS ENUM ('x', 'x');
CREATE TYPE wide AS ENUM ('0123456789012345678901234567890123456789012345678901234567890123');
SELECT 'ok'::mood, 'ok'::public.mood < 'sad', 'ok'::text::mood, 'ok'::mood::text, pg_typeof('ok'::mood), '{ok,NULL}'::mood[], 'is ' || 'ok'::mood, to_json('ok'::mood);
SELECT 'OK'::mood;
SELECT 'ok'::mood = 's'::size;
SELECT 'ok'::mood = 'ok'::text;
SELECT 'ok'::mood::int;
SELECT enum_first(NULL::mood), enum_last('sad'::mood), enum_range(NULL::mood), enum_range('ok'::mood, NULL), enum_range(NULL, 'ok'::mood), enum_range(NULL::nothing);
SELECT enum_first(NULL::nothing);

CREATE TABLE person (id int PRIMARY KEY, feels mood NOT NULL DEFAULT 'ok', history mood[]);
CREATE INDEX ON person (feels);
CREATE TABLE tally (feels mood PRIMARY KEY, n int);
CREATE TYPE person AS ENUM ('x');
INSERT INTO person VALUES (1, 'it''s great', '{sad,ok}'), (2, 'sad', NULL), (3, DEFAULT, ARRAY['ok'::mood]);
INSERT INTO person VALUES (4, 'angry', NULL);
INSERT INTO person VALUES (4, 'ok'::text, NULL);
INSERT INTO tally SELECT feels, count(*) FROM person GROUP BY feels;
SELECT * FROM person ORDER BY feels;
SELECT id FROM person WHERE feels > 'sad' AND feels IN ('ok', 'sad') AND 'ok' = ANY (history);
SELECT min(feels), max(feels), array_agg(feels ORDER BY feels DESC) FROM person;
SELECT n FROM tally WHERE feels = 'ok';

ALTER TYPE mood ADD VALUE 'fine' AFTER 'ok';
ALTER TYPE mood ADD VALUE 'awful' BEFORE 'sad';
ALTER TYPE mood ADD VALUE 'wild';
ALTER TYPE mood ADD VALUE 'wild';
ALTER TYPE mood ADD VALUE IF NOT EXISTS 'wild';
ALTER TYPE mood ADD VALUE 'x' AFTER 'missing';
ALTER TYPE missing ADD VALUE 'x';
INSERT INTO person VALUES (4, 'fine'), (5, 'awful');
SELECT id, feels FROM person WHERE feels >= 'awful' ORDER BY feels;
ALTER TYPE mood RENAME VALUE 'ok' TO 'so so';
ALTER TYPE mood RENAME VALUE 'ok' TO 'x';
ALTER TYPE mood RENAME VALUE 'sad' TO 'fine';
INSERT INTO person (id) VALUES (6);
SELECT * FROM person;
SELECT * FROM tally WHERE feels = 'so so';
ALTER TYPE mood RENAME TO feeling;
INSERT INTO person (id) VALUES (7) RETURNING feels, pg_typeof(feels), enum_range(NULL::feeling);

CREATE FUNCTION better(f feeling) RETURNS feeling LANGUAGE plpgsql AS $$
DECLARE rest feeling[] := enum_range(f, NULL);
BEGIN
    RETURN coalesce(rest[2], 'wild');
END $$;
SELECT better('sad'), better('wild');
CREATE VIEW sad AS SELECT id FROM person WHERE feels = 'sad'::feeling;
CREATE FUNCTION smallest() RETURNS size LANGUAGE sql AS $$ SELECT 's'::size $$;
DROP TYPE size;
DROP TYPE feeling;
DROP TABLE tally;
DROP TYPE feeling, size CASCADE;
SELECT * FROM person;
SELECT * FROM sad;
SELECT smallest();
DROP TYPE feeling;
DROP TYPE IF EXISTS feeling, nothing;
CREATE TYPE pair AS (a int, b int);
