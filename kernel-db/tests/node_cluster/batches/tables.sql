-- A small shop. `item` has several row groups in each partition.
CREATE TABLE land (id int4 PRIMARY KEY, name char(12), zone int2);
CREATE TABLE buyer (id int4 PRIMARY KEY, land int4, name varchar(30), credit numeric(9, 2));
CREATE TABLE sale (id int8 PRIMARY KEY, buyer int4, day date, state char(1), note text, rate float8);
CREATE TABLE item (
    sale int8, line int4, good int4, amount numeric(9, 2), loose numeric, sent date, gift bool,
    PRIMARY KEY (sale, line)
);
CREATE INDEX ON sale (buyer);
CREATE INDEX ON item (good);

INSERT INTO land SELECT g, 'land ' || g % 9, nullif(g % 4, 3) FROM generate_series(0, 11) g;
INSERT INTO buyer
SELECT g, nullif(g * 7 % 13, 5), 'buyer number ' || g % 250, (g * 37 % 2000 - 300) / 4.0
FROM generate_series(1, 400) g;
INSERT INTO sale
SELECT g, nullif(g * 31 % 330, 8), date '2020-01-01' + (g * 13 % 900)::int, substr('OFP', 1 + g::int % 3, 1),
       nullif(left(md5(g::text), g::int % 20), ''), (g % 17 - 8) / 4.0
FROM generate_series(1::int8, 3000) g;
INSERT INTO item
SELECT s, l, nullif((s * 11 + l * 101) % 500, 0), (s * l % 9973) / 8.0, round(s % 7 / 2.0, l % 3),
       date '2020-01-01' + (s * 13 % 900 + l * 5), nullif(s % 5, 0) > l
FROM generate_series(1, 2900) s, generate_series(1, 1 + s % 4) l;
