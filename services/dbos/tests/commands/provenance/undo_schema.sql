CREATE TYPE mood AS ENUM ('sad', 'fine');
CREATE TABLE "Odd_""t" (
    k text, at timestamptz, id int8 GENERATED ALWAYS AS IDENTITY, "a b" numeric, f float8, r real, ok bool,
    c char(3), v varchar(9), b bytea, j json, jb jsonb, l int4[], i interval, d date, u uuid, m mood,
    twice numeric GENERATED ALWAYS AS ("a b" * 2) STORED,
    PRIMARY KEY (k, at)
);
INSERT INTO "Odd_""t" (k, at, "a b", f, r, ok, c, v, b, j, jb, l, i, d, u, m)
SELECT k, '2026-01-31 12:00:00.123456+05', 12345678901234567890.1234567890123456789000, f, 0.1, true, 'ab', E'"\\, 1}\né',
       '\x00ff', '{"b": 1,  "a": 2}', 'null', '[0:1]={1,NULL}', '1 mon -2 days 3 s', 'infinity', gen_random_uuid(), 'sad'
FROM (VALUES ('it''s', 1e-300::float8), ('nan', 'NaN'), ('zero', '-0'), ('updated', 0.1::float8 + 0.2::float8)) v(k, f);
INSERT INTO "Odd_""t" (k, at) VALUES ('nulls', '-infinity');

CREATE TABLE parent (id int PRIMARY KEY, name text UNIQUE);
CREATE TABLE child (id int PRIMARY KEY, parent int REFERENCES parent ON DELETE CASCADE);
INSERT INTO parent VALUES (1, 'one'), (2, 'two'), (3, 'three');
INSERT INTO child VALUES (1, 1), (2, 1), (3, 2);

CREATE TABLE node (id int PRIMARY KEY, up int REFERENCES node ON DELETE CASCADE);
INSERT INTO node VALUES (1, 1), (2, 1), (3, 2);

CREATE TABLE seat (id int PRIMARY KEY, number int UNIQUE);
INSERT INTO seat VALUES (1, 1), (2, 2);

CREATE TABLE log (n int, what json);
INSERT INTO log VALUES (1, '1'), (1, '1'), (2, NULL), (3, '[]');

CREATE TABLE line (id int PRIMARY KEY, amount int);
CREATE TABLE total (id int PRIMARY KEY, lines int);
INSERT INTO line VALUES (1, 5), (2, 6);
INSERT INTO total VALUES (1, 2);
CREATE FUNCTION count_lines() RETURNS trigger LANGUAGE plpgsql AS $$
BEGIN
    UPDATE total SET lines = lines + CASE TG_OP WHEN 'INSERT' THEN 1 ELSE -1 END;
    RETURN NULL;
END $$;
CREATE TRIGGER counted AFTER INSERT OR DELETE ON line FOR EACH ROW EXECUTE FUNCTION count_lines();

CREATE TABLE big (id int PRIMARY KEY, v int);
INSERT INTO big SELECT n, n FROM generate_series(1, 6000) n;
