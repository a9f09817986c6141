-- The kinds of object that release e5c75c87 has added. Its archive has them in the database `zoned`,
-- whose TimeZone is Asia/Tokyo.
CREATE TABLE visit (id serial PRIMARY KEY, at timestamptz DEFAULT '2024-01-01 09:00', tags text[]);
INSERT INTO visit (at, tags) VALUES ('2023-12-31 23:00+00', '{a}'), ('2024-01-01 01:00+00', '{a,b}');
CREATE INDEX visit_tags ON visit USING gin (tags);
CREATE FUNCTION opening() RETURNS timestamptz RETURN '2024-01-01 09:00'::timestamptz;
CREATE FUNCTION first_of(list anyarray) RETURNS anyelement LANGUAGE sql AS 'SELECT list[1]';
CREATE PROCEDURE add_visit(tag text) LANGUAGE sql AS 'INSERT INTO visit (tags) VALUES (ARRAY[tag])';

CREATE TABLE seat (
    id int4 PRIMARY KEY, number int4 UNIQUE DEFERRABLE INITIALLY DEFERRED, code char(4), source regclass,
    EXCLUDE (code WITH =)
);
INSERT INTO seat VALUES (1, 1, 'ab', 'visit'), (2, 2, 'cd', NULL);
CREATE INDEX seat_end ON seat ((code ~ 'b$'));
