-- A stored definition means the same in every session.
CREATE TABLE report (id int PRIMARY KEY, at timestamptz, day date DEFAULT '01/02/2024' CHECK (day < '03/04/2025'), note text);
CREATE POLICY old_only ON report USING (at < '2024-01-01' AND day < date '02/03/2024');
CREATE VIEW first_day AS SELECT '01/02/2024'::date AS day, '{01/02/2024}'::date[] AS days UNION SELECT '01/03/2024', ARRAY['01/04/2024']::date[];
CREATE VIEW made AS SELECT 'now'::timestamptz AS at;
CREATE MATERIALIZED VIEW midnight AS SELECT extract(epoch FROM timestamptz '2024-01-01') AS at;
CREATE DOMAIN early date DEFAULT '01/02/2024' CHECK (VALUE < '02/03/2024');
CREATE TYPE stay AS (day date, at timestamptz);
CREATE TABLE visit (id int PRIMARY KEY, e early, s stay DEFAULT '(01/02/2024,2024-01-01)', r stay DEFAULT ROW('01/02/2024', NULL), late bool GENERATED ALWAYS AS (e >= '01/05/2024') STORED);
CREATE INDEX ON visit (id) WHERE e >= '01/02/2024';
CREATE FUNCTION since(day date DEFAULT '01/02/2024') RETURNS date LANGUAGE sql AS 'SELECT day';
CREATE FUNCTION mark() RETURNS trigger LANGUAGE plpgsql AS $$ BEGIN NEW.note := 'late'; RETURN NEW; END $$;
CREATE TRIGGER mark BEFORE INSERT ON report FOR EACH ROW WHEN (NEW.day > '01/02/2024') EXECUTE FUNCTION mark();
SET DateStyle = 'ISO, DMY';
SET TimeZone = -100;
INSERT INTO report VALUES (1, '2024-01-03 00:00Z', DEFAULT), (2, '2023-01-01 00:00Z', '2024-02-20'), (3, '2023-01-01 00:00Z', '2024-01-20');
INSERT INTO report VALUES (4, NULL, '2025-03-20');
SELECT id, day, note FROM report ORDER BY id;
SELECT * FROM first_day ORDER BY day;
SELECT at < now() FROM made;
REFRESH MATERIALIZED VIEW midnight;
TABLE midnight;
INSERT INTO visit (id) VALUES (1);
INSERT INTO visit (id, e) VALUES (2, '2024-01-20');
INSERT INTO visit (id, e) VALUES (3, '2024-02-20');
SELECT id, e, (s).day, extract(epoch FROM (s).at), (r).day, late, since() FROM visit ORDER BY id;
SELECT ('(01/02/2024,)'::stay).day;
CREATE VIEW last_day AS SELECT '31/01/2024'::date AS day;
ALTER TABLE report ENABLE ROW LEVEL SECURITY;
CREATE ROLE reader_of_reports;
GRANT SELECT ON report TO reader_of_reports;
SET ROLE reader_of_reports;
SELECT id FROM report ORDER BY id;
RESET ROLE;
RESET ALL;
TABLE last_day;
CREATE VIEW no_day AS SELECT '31/01/2024'::date AS day;

-- A cast that prints a time in the session's zone is not immutable, however deep the time is.
CREATE INDEX ON report (md5(ROW(at)::text));
CREATE INDEX ON report (md5(report::text));
CREATE INDEX ON report (md5(ROW(id, ROW(ARRAY[at]))::text));
CREATE INDEX ON visit ((s::text));
CREATE INDEX ON visit (id) WHERE ARRAY[s]::text <> '';
CREATE TABLE span (i interval, shown text GENERATED ALWAYS AS (i::text) STORED);
CREATE TABLE span (i interval, shown text GENERATED ALWAYS AS (ROW(i)::text) STORED);

-- Definitions follow the renaming of a label.
CREATE TYPE letter AS ENUM ('a', 'b');
CREATE TYPE wrapped AS (l letter);
CREATE TABLE labelled (id int, l letter DEFAULT 'a' CHECK (l = ANY ('{a}')), w wrapped DEFAULT '(a)', note text DEFAULT 'a');
CREATE INDEX ON labelled (id) WHERE l = 'a';
CREATE VIEW labels AS SELECT '(a)'::wrapped AS w, ARRAY['a', 'b']::letter[] AS many, 'a' AS note;
ALTER TYPE letter RENAME VALUE 'a' TO 'it''s z';
ALTER TYPE letter RENAME VALUE 'b' TO 'a';
INSERT INTO labelled VALUES (1);
INSERT INTO labelled VALUES (2, 'a');
TABLE labelled;
TABLE labels;

CREATE TABLE copied (keep interval day, lap interval minute to second);
INSERT INTO copied VALUES ('1', '1:01');
INSERT INTO copied VALUES ('2', '1:02');
INSERT INTO copied VALUES ('3', '1:03');
INSERT INTO copied VALUES ('4', '1:04');
SELECT * FROM copied ORDER BY keep;

-- A RETURN body holds its constants as values too.
SET DateStyle = 'ISO, MDY';
CREATE TYPE mark AS ENUM ('a', 'b');
CREATE FUNCTION second_day() RETURNS date LANGUAGE sql RETURN '01/02/2024';
CREATE FUNCTION is_early(day date) RETURNS bool LANGUAGE sql RETURN day < '01/03/2024';
CREATE FUNCTION first_mark() RETURNS mark LANGUAGE sql RETURN 'a'::mark;
SET DateStyle = 'ISO, DMY';
ALTER TYPE mark RENAME VALUE 'a' TO 'z';
SELECT second_day(), is_early('2024-01-20'), first_mark();
