-- Forms whose result is easily another than PostgreSQL's.
SELECT f, x, to_char(x, f) FROM unnest('{9.S,9.,9.PR,FM9.S,9S.,S9.,9.MI,99.S,0.S,.S,9DS,FM9.PR,FM0.S,9.SG,FM90.PR,9.x,9.9x}'::text[]) f, unnest('{1,-1,0,0.4,123,10}'::numeric[]) x ORDER BY f, x;
SELECT f, to_char(-123456.7::float4, f), to_char(12345.67::float4, f), to_char(1::float8, f) FROM unnest('{999999.9S,999999.9PR,999999.999S,999999.999x,FM999999.999x,999999.000MI}'::text[]) f ORDER BY f;
-- differs: PostgreSQL reads three seconds and a column alias
SELECT interval '3' days;
-- differs: the same
SELECT date '2024-01-01' + interval '2' week;
SELECT interval '3' day, interval '3' "days", interval '3 days' AS days;
CREATE EXTENSION citext;
CREATE TABLE word (c citext);
INSERT INTO word VALUES ('a'), ('B'), ('c'), ('D');
SELECT string_agg(c, ',' ORDER BY c), string_agg(c::text, ',' ORDER BY c), string_agg(DISTINCT c, ',' ORDER BY c DESC), string_agg('x' || c, c ORDER BY c), array_agg(c ORDER BY c), json_object_agg(c, 1 ORDER BY c) FROM word;
