-- A log in two partitions, of several row groups each. `pad` keeps the row groups short.
CREATE TABLE log (
    pool int4, id int8, pad text, at timestamptz, ended timestamptz, late int4, step int4, mixed int4,
    word text, name text, code char(4), price numeric(9, 2), rate float8, flag bool, same int4, nothing int4,
    PRIMARY KEY (pool, id)
);
CREATE TABLE wanted (id int8 PRIMARY KEY);
CREATE VIEW entries AS
SELECT id, word || '/' || name AS path, coalesce(nothing, step) AS step, ended - at AS took, at FROM log;
INSERT INTO wanted VALUES (3), (64), (65), (7000), (7001), (99999);
INSERT INTO log
SELECT g / 9000, g, repeat(md5(g::text), 24), timestamptz '2020-01-01 00:00+00' + g * interval '1 minute',
       timestamptz '2020-01-01 00:00+00' + (g + nullif(g * 7919 % 4001, 5) - 900) * interval '1 minute',
       CASE WHEN g NOT BETWEEN 3000 AND 6100 AND g <> 11000 THEN g END, g / 2500, g * 7919 % 10007,
       (ARRAY['ant', 'Bee', 'éel', 'zebra of some length', NULL])[1 + g % 5],
       'n' || lpad(g::text, 5, '0') || (ARRAY['.rs', '.tar.gz', '', '.É'])[1 + g % 4], 'c' || g / 4000, g / 8.0,
       CASE g WHEN 4000 THEN 'NaN' WHEN 5000 THEN '-Infinity' ELSE (g - 6000) / 4.0::float8 END, g > 10000, 7, NULL
FROM generate_series(1, 12000) g;

SELECT id, ended - at FROM log ORDER BY at DESC LIMIT 10
SELECT id, upper(word) FROM log ORDER BY at LIMIT 5 OFFSET 3000
SELECT id FROM log ORDER BY late DESC, id DESC LIMIT 7
SELECT id FROM log ORDER BY late DESC NULLS LAST, id LIMIT 7
SELECT id FROM log ORDER BY late NULLS FIRST, id DESC LIMIT 7
SELECT id FROM log WHERE id > 2990 ORDER BY late, id LIMIT 20
SELECT id FROM log ORDER BY step DESC, mixed, id LIMIT 9
SELECT id FROM log ORDER BY same, nothing, flag, code DESC, id DESC LIMIT 9
SELECT id FROM log ORDER BY word COLLATE "C" DESC NULLS LAST, name COLLATE "C" DESC LIMIT 9
SELECT id FROM log ORDER BY rate DESC, id LIMIT 3
SELECT id FROM log ORDER BY rate, id LIMIT 3
SELECT id FROM log WHERE word = 'ant' AND mixed < 100 ORDER BY 0 - price * 2, id LIMIT 9
SELECT id, ended - at FROM log ORDER BY 2, id LIMIT 9
SELECT id, 1 / (step - 1) FROM log ORDER BY at DESC LIMIT 3
SELECT id, 200000 * (12000 - late) FROM log ORDER BY at DESC LIMIT 3
SELECT id FROM log WHERE 1 / (id - 4321) < 5 ORDER BY at DESC LIMIT 3
SELECT id, path, took FROM entries ORDER BY at DESC LIMIT 4 OFFSET 2
SELECT id FROM entries ORDER BY step DESC, took NULLS FIRST, id LIMIT 40
SELECT l.id, w.id FROM log l LEFT JOIN wanted w USING (id) ORDER BY w.id DESC NULLS LAST, l.id DESC LIMIT 9
SELECT l.id, w.id FROM log l LEFT JOIN wanted w USING (id) ORDER BY at, l.id LIMIT 9
SELECT count(*), sum(mixed) FROM log JOIN wanted USING (id)
SELECT count(*), sum(same) FROM log a JOIN wanted w ON w.id + 4 = a.same
SELECT count(*), min(path COLLATE "C") FROM entries WHERE step = 3
SELECT count(*), sum(mixed) FROM log WHERE at > '2020-01-09 00:00+00' OR late < 10
SELECT count(*), count(late) FROM log WHERE late IS NULL OR NOT (late >= 100)
SELECT count(*) FROM log WHERE late IS NOT NULL AND step NOT IN (0, 4) AND price <= 1000.5
SELECT count(*) FROM log WHERE step NOT IN (0, NULL) OR step IN (2, NULL)
SELECT count(*) FROM log WHERE coalesce(late, mixed) < 50 AND late IS DISTINCT FROM 7
SELECT count(*) FROM log WHERE late IS NOT DISTINCT FROM nothing OR rate > 1e9 OR rate = 0
SELECT count(*) FROM log WHERE code = 'c1  ' AND NOT flag AND word <> 'ant' AND late::int8 / -7 < -900
SELECT count(*) FROM log WHERE mixed < 0 AND 1 / (length(word) - 3) > 0
SELECT id FROM log WHERE name COLLATE "C" > 'n11990' AND word IS NULL ORDER BY id
SELECT same + 1, code, CASE WHEN flag THEN 'a' ELSE 'b' END = 'a', count(*), max(least(late, same, mixed)) FROM log GROUP BY 1, 2, 3
SELECT substring(name FROM '\.([^.]+)$'), substring(name FROM '1|12'), count(*) FROM log GROUP BY 1, 2
SELECT name ~ '7\.r', name !~* 'TAR', word ~* '^b', count(*) FROM log GROUP BY 1, 2, 3
SELECT word, sum(rate), avg(rate) FROM log WHERE id > 5000 GROUP BY 1
SELECT step, sum(ended - at), avg(ended - at), min(ended - at), max(ended - at) FROM log GROUP BY 1
SELECT count(*), count(DISTINCT ended - at) FROM log WHERE ended - at > interval '1 day -3 hours'
SELECT count(*) FROM log JOIN wanted w ON ended - at = w.id * interval '1 minute'
SELECT percentile_cont(ARRAY[0.99, 0, 0.5, 1]) WITHIN GROUP (ORDER BY ended - at) FROM log
SELECT step, percentile_disc(0.3) WITHIN GROUP (ORDER BY late DESC), percentile_cont(0.3) WITHIN GROUP (ORDER BY rate) FROM log GROUP BY 1
SELECT percentile_disc(0.5) WITHIN GROUP (ORDER BY step), mode() WITHIN GROUP (ORDER BY step), percentile_disc(0.5) WITHIN GROUP (ORDER BY nothing) FROM log
