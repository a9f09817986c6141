CREATE TYPE mood AS ENUM ('sad', 'happy');
CREATE TABLE sample (
    id int PRIMARY KEY, small smallint, large bigint, flag boolean, ratio float8, price numeric(12, 2),
    note text, data bytea, born date, alarm time, wall timestamp, at timestamptz, span interval,
    tag uuid, doc jsonb, list int[], mood mood
);
INSERT INTO sample VALUES
    (1, -2, 9007199254740993, true, 0.25, -12345.6, 'it''s \ "ä"', '\x00ff', '2026-01-31', '07:30:00.5',
     '1969-12-31 23:59:59.25', '2026-01-31 12:00:00+01', '14 months 1 day -02:00:00.5',
     'a0eebc99-9c0b-4ef8-bb6d-6bb9bd380a11', '{"a": {"b": [1, "x"]}}', '{1,2}', 'sad');
INSERT INTO sample (id, flag, ratio, note, mood)
    VALUES (2, false, '-Infinity', '=1+1', 'happy'), (3, NULL, 100, '', NULL), (4, NULL, NULL, e'\x1b[2J', NULL);

CREATE TABLE grid (n int, c int, "B b" text, a int, PRIMARY KEY (a, "B b", c));
INSERT INTO grid SELECT n, n / 21, '''\' || n % 7, n % 3 FROM generate_series(1, 1000) n;
CREATE VIEW grid_view AS SELECT n FROM grid;
CREATE TABLE heap AS SELECT n FROM grid;
