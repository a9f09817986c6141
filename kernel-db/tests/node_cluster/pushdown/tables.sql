-- `o` is large enough for batch plans and for several slices in each partition. Its column
-- `pad` exceeds the smallest `result_bytes_max`. Its rows are of three versions of the table.
CREATE TYPE mood AS ENUM ('sad', 'calm', 'glad');
CREATE TABLE c (id int4 PRIMARY KEY, region text);
CREATE TABLE o (id int8 PRIMARY KEY, gone text, cu int4, a int4, n numeric, s text, pad text);
CREATE TABLE empty (id int4 PRIMARY KEY, a int4);
CREATE TABLE typed (
    p int4, id int4, f float8, n numeric, b bool, t timestamptz, d date, i interval, y bytea,
    r int4[], j jsonb, u uuid, v varchar(5), m mood, PRIMARY KEY (p, id)
);

INSERT INTO c SELECT g, nullif('r' || g % 7, 'r3') FROM generate_series(0, 299) g;
INSERT INTO o
SELECT g, 'gone', nullif(g * 7919 % 330, 5), nullif(g * 104729 % 1003, 7), g % 100 / 8.0,
       's' || g % 5, repeat(md5(g::text), 4)
FROM generate_series(1::int8, 10000) g;
INSERT INTO typed
SELECT g % 9, g, (g % 13 - 6) / 4.0, (g % 11 - 5) * 1.50, g % 3 = 0,
       timestamptz '2020-01-01 00:00+00' + g * interval '5 hours', date '2020-01-01' + g % 40,
       g % 6 * interval '1 day 7 hours', decode(md5((g % 8)::text), 'hex'), ARRAY[g % 2, g % 3],
       jsonb_build_object('k', g % 4), md5((g % 5)::text)::uuid, 'v' || g % 12,
       (ARRAY['sad', 'calm', 'glad'])[1 + g % 3]::mood
FROM generate_series(1, 400) g;
INSERT INTO typed (p, id) VALUES (1, 1001), (20, 1002);
INSERT INTO typed (p, id, f, n, i)
VALUES (2, 1003, 'NaN', 'NaN', '31 hours'), (3, 1004, '-Infinity', 1.5, '-1 month');

ALTER TABLE o DROP COLUMN gone;

ALTER TABLE o ADD COLUMN z int4 DEFAULT 3;

INSERT INTO o SELECT g, g % 330, g % 1003, 1, 's0', md5(g::text), nullif(g % 4, 0)
FROM generate_series(10001, 10200) g;
