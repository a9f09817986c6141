-- Sequences: dense values in any partition, setval, cycles, and a sequence as a relation.
CREATE TABLE spread (k int, id serial, v text, PRIMARY KEY (k, id));
INSERT INTO spread (k, v) VALUES (1, 'a');
INSERT INTO spread (k, v) VALUES (1, 'b');
INSERT INTO spread (k, v) VALUES (2, 'c');
INSERT INTO spread (k, v) VALUES (3, 'd'), (4, 'e'), (5, 'f');
INSERT INTO spread (k, v) VALUES (4, 'g');
SELECT id, v FROM spread ORDER BY id;
CREATE TABLE keyed (id serial PRIMARY KEY, v int);
INSERT INTO keyed (v) VALUES (10) RETURNING id;
INSERT INTO keyed (v) SELECT g FROM generate_series(1, 100) g;
INSERT INTO keyed (v) VALUES (20) RETURNING id, currval('keyed_id_seq'), lastval();
SELECT last_value, is_called FROM keyed_id_seq;
SELECT setval(pg_get_serial_sequence('keyed', 'id'), coalesce(max(id), 1) + 8, max(id) IS NOT NULL) FROM keyed;
INSERT INTO keyed (v) VALUES (30) RETURNING id;
CREATE SEQUENCE s MAXVALUE 50;
SELECT last_value, log_cnt, is_called FROM s;
SELECT last_value FROM pg_sequences WHERE sequencename = 's';
SELECT currval('s');
SELECT pg_catalog.setval('s', 7, false);
SELECT last_value, is_called FROM s;
SELECT nextval('s') AS a, nextval('s') AS b, setval('s', 20) AS c, nextval('s') AS d, currval('s') AS e;
SELECT last_value FROM pg_sequences WHERE sequencename = 's';
SELECT nextval(name::regclass) FROM (VALUES ('s'), ('s')) AS names (name);
SELECT setval('s', 51);
SELECT setval('s', NULL), setval(NULL, 1), nextval(NULL);
SELECT setval('keyed', 1);
SELECT setval('nowhere', 1);
SELECT setval('s', 49);
SELECT nextval('s') FROM generate_series(1, 2);
CREATE SEQUENCE round MINVALUE 1 MAXVALUE 3 CYCLE;
SELECT nextval('round') FROM generate_series(1, 7);
CREATE SEQUENCE down INCREMENT -2 MINVALUE -4 MAXVALUE 0 CYCLE;
SELECT nextval('down') FROM generate_series(1, 5);
CREATE SEQUENCE kept;
CREATE FUNCTION after_error() RETURNS bigint LANGUAGE plpgsql AS $$
BEGIN
  BEGIN
    PERFORM nextval('kept'), 1 / (SELECT count(*) FROM generate_series(1, 0));
  EXCEPTION WHEN division_by_zero THEN NULL;
  END;
  RETURN nextval('kept');
END $$;
SELECT after_error();
