-- No failure moves a sequence back, and a repeated run skips no value.
CREATE TABLE note (id serial PRIMARY KEY, body text);
INSERT INTO note VALUES (1, 'imported');
INSERT INTO note (body) VALUES ('new');
INSERT INTO note (body) VALUES ('new') RETURNING id;
INSERT INTO note VALUES (5, 'imported');
INSERT INTO note (body) SELECT 'many' FROM generate_series(1, 3);
INSERT INTO note (body) VALUES ('new') RETURNING id;
CREATE SEQUENCE ticket;
SELECT ('T-' || nextval('ticket'))::int;
SELECT nextval('ticket');
SELECT setval('ticket', 20) / (SELECT count(*) FROM note WHERE id = 0);
SELECT nextval('ticket');
SELECT setval('ticket', 10, false) / (SELECT count(*) FROM note WHERE id = 0);
SELECT last_value, is_called FROM ticket;
SELECT 1 / (nextval('ticket') - 40) FROM generate_series(1, 100);
SELECT nextval('ticket');
-- The statement is too long for a leader.
SELECT 1 / (nextval('ticket') - 5000) FROM generate_series(1, 6000);
SELECT nextval('ticket');
-- The limit of one sequence does not return the values of another.
CREATE SEQUENCE short MAXVALUE 2;
SELECT nextval('ticket'), nextval('short') FROM generate_series(1, 3);
SELECT nextval('ticket'), (SELECT last_value FROM short);
-- Functions, handled blocks and triggers.
CREATE SEQUENCE s;
CREATE FUNCTION fail(handled bool) RETURNS bigint LANGUAGE plpgsql AS $$
BEGIN
  BEGIN
    RAISE 'inner %', nextval('s');
  EXCEPTION WHEN raise_exception THEN
    IF NOT handled THEN RAISE; END IF;
  END;
  RAISE 'outer %', nextval('s') USING ERRCODE = '40001';
END $$;
SELECT fail(false);
SELECT nextval('s');
SELECT fail(true);
SELECT nextval('s');
CREATE FUNCTION refuse() RETURNS trigger LANGUAGE plpgsql AS $$ BEGIN RAISE 'no %', nextval('s'); END $$;
CREATE TRIGGER refuse AFTER INSERT ON note FOR EACH ROW EXECUTE FUNCTION refuse();
INSERT INTO note (body) VALUES ('refused');
SELECT nextval('s'), nextval('note_id_seq');
CREATE TABLE remark (id int GENERATED ALWAYS AS IDENTITY PRIMARY KEY, note int REFERENCES note DEFERRABLE INITIALLY DEFERRED);
INSERT INTO remark (note) VALUES (99);
INSERT INTO remark (note) VALUES (1) RETURNING id;
DO $$ BEGIN EXECUTE 'SELECT nextval(''s'') / (SELECT count(*) FROM note WHERE id = 0)'; END $$;
SELECT nextval('s');
-- DDL repeats the run for each lock that it lacks.
DO $$ BEGIN PERFORM nextval('s'); CREATE TABLE a (id serial, v int); INSERT INTO a (v) VALUES (1), (2), (3); CREATE TABLE b (k int); END $$;
SELECT nextval('s'), min(id), max(id) FROM a;
CREATE TABLE numbered AS SELECT nextval('s') AS n FROM generate_series(1, 3);
SELECT n FROM numbered ORDER BY n;
DO $$ BEGIN PERFORM nextval('s'), nextval('s'); ALTER SEQUENCE s INCREMENT 10; PERFORM nextval('s'); END $$;
SELECT nextval('s');
