CREATE USER ann PASSWORD 'secret';
CREATE SCHEMA shop;
GRANT USAGE ON SCHEMA shop TO ann;
CREATE TYPE shop.mood AS ENUM ('sad', 'glad');
CREATE SEQUENCE shop.ticket START 100 INCREMENT 5;
CREATE SEQUENCE shop.unused START 7;
CREATE TABLE shop.customer (
    name text PRIMARY KEY,
    id serial,
    email text UNIQUE,
    mood shop.mood,
    score numeric CHECK (score >= 0),
    obsolete int
);
CREATE INDEX ON shop.customer (mood DESC);
CREATE UNIQUE INDEX ON shop.customer (upper(email)) WHERE score > 5;
CREATE TABLE shop.purchase (
    id bigint GENERATED ALWAYS AS IDENTITY PRIMARY KEY,
    customer text REFERENCES shop.customer ON DELETE CASCADE,
    facts jsonb
);
CREATE TABLE shop.journal (entry text);
CREATE INDEX ON shop.journal (entry);
CREATE FUNCTION shop.record() RETURNS trigger LANGUAGE plpgsql AS $$
BEGIN
    INSERT INTO shop.journal VALUES (NEW.customer);
    RETURN NEW;
END $$;
CREATE TRIGGER record AFTER INSERT ON shop.purchase FOR EACH ROW EXECUTE FUNCTION shop.record();
CREATE VIEW shop.glad AS SELECT name FROM shop.customer WHERE mood = 'glad';
CREATE TABLE shop.by_mood (mood shop.mood PRIMARY KEY, n int);
CREATE TABLE shop.by_number (n numeric PRIMARY KEY, day date);
CREATE INDEX ON shop.by_number (day);
CREATE TABLE shop.large (k uuid PRIMARY KEY, body text);
CREATE TABLE shop.note (id int PRIMARY KEY, author name);
GRANT SELECT ON shop.note TO ann;
ALTER TABLE shop.note ENABLE ROW LEVEL SECURITY;
CREATE POLICY own ON shop.note USING (author = current_user);
COMMENT ON TABLE shop.note IS 'private';

INSERT INTO shop.customer (name, email, mood, score)
SELECT 'c' || n, n || '@example.org', (CASE n % 2 WHEN 0 THEN 'sad' ELSE 'glad' END)::shop.mood, n
FROM generate_series(1, 40) n;
INSERT INTO shop.purchase (customer, facts)
SELECT 'c' || (1 + n % 40), jsonb_build_object('n', n) FROM generate_series(1, 80) n;
INSERT INTO shop.by_mood VALUES ('sad', 1), ('glad', 2);
INSERT INTO shop.by_number SELECT n / 4.0, date '2020-01-01' + n FROM generate_series(1, 20) n;
INSERT INTO shop.large VALUES (gen_random_uuid(), repeat('0123456789', 300000));
INSERT INTO shop.note VALUES (1, 'ann'), (2, 'bob');
SELECT nextval('shop.ticket');
ALTER TABLE shop.customer DROP COLUMN obsolete;
ALTER TABLE shop.customer ADD COLUMN country text DEFAULT 'nl';
