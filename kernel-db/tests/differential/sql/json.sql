-- json and jsonb: input, output, operators, order and editing.

SELECT ' {"b": 1,  "a":[1.50, 2e2], "b":2} '::json, ' {"b": 1,  "aa":[1.50, 2e2, -0, 1.5E-3, 0e5, -0.0], "b":2, "c": {}, "": []} '::jsonb;
SELECT '"\u00e9\ud83d\ude00\/\b\u0001\"\\"'::jsonb, '"\u00e9"'::json, '"\u0000"'::json, '"\ud83d"'::json, '123456789012345678901234567890.10'::jsonb;
CREATE FUNCTION states(t text) RETURNS text LANGUAGE plpgsql AS $$
DECLARE result text := '';
BEGIN
    BEGIN result := t::json; EXCEPTION WHEN data_exception THEN result := SQLSTATE; END;
    BEGIN result := result || ' ' || t::jsonb::text; EXCEPTION WHEN data_exception THEN result := result || ' ' || SQLSTATE; END;
    RETURN result;
END $$;
SELECT t, states(t) FROM unnest(ARRAY['', ' ', '{', '[1,]', '{"a"}', '{a:1}', '01', '1.', '.5', '+1', '-', 'NaN', 'Infinity', 'True', 'nul', '1 2', '"a', E'"\n"', '"\x"', '"\u12"', '"\u0000"', '{"\u0000":1}', '"\ud83d"', '"\ude00"', '1e200000']) t;

CREATE TABLE doc (id int PRIMARY KEY, j json, b jsonb);
INSERT INTO doc SELECT n, t::json, t::jsonb FROM (VALUES (1, '{"a": {"b": [10, "x\"y", null, {"c": true}]}, "n": null, "s": "é", "s": "last"}'), (2, ' [1, "a", [2 , 3], {"a": 1}] '), (3, '"a"'), (4, '5'), (5, 'null'), (6, '{}'), (7, '[]'), (8, NULL)) v (n, t);
SELECT id, j -> 'a', j ->> 's', j -> 'n', j ->> 'n', j -> 2, j ->> -3, j -> 9, j -> 0, j -> 'a' -> 'b' ->> 1 FROM doc;
SELECT id, b -> 'a', b ->> 's', b -> 'n', b ->> 'n', b -> 2, b ->> -3, b -> 9, b -> 0, b -> 'a' -> 'b' ->> 1 FROM doc;
SELECT id, j #> '{a,b,3}', j #>> '{a,b,-3}', j #> '{}', j #>> '{}', b #> '{2,0}', b #>> '{}', b #> '{a,NULL}', b #> '{x}', b #> '{0}' FROM doc;
SELECT id, json_extract_path(j, 'a', 'b'), json_extract_path_text(j, 's'), jsonb_extract_path(b, '3', 'a'), jsonb_extract_path_text(b, 'a', 'b', '1') FROM doc;
SELECT id, b['a']['b'][0], b[1], b['2'][-1], b[NULL], b[0] FROM doc;
SELECT id, json_typeof(j), jsonb_typeof(b), json_strip_nulls(j), jsonb_strip_nulls(b), jsonb_pretty(b), j::jsonb = b, b::json, b::text FROM doc;
SELECT id, b ? 'a', b ?| '{x,s}', b ?& '{a,n}', b ?& '{}', b ?| '{NULL}', b @> '{}', b @> '[]', b @> '"a"', b @> '[[3]]', b @> '[3]', b @> '{"a": {"b": [{}, 10.0]}}', '{"a": {"b": 10}}' <@ b FROM doc;
SELECT id FROM doc WHERE b ->> 's' = 'last' AND (b #>> '{a,b,0}')::int + 1 = 11 AND b -> 'a' ? 'b' AND b -> 'n' = 'null';
SELECT x.id, y.id, x.b || y.b FROM doc x, doc y WHERE x.id IN (2, 3, 6, 7) AND y.id IN (1, 4, 7);
SELECT '{"a": 1, "b": 2}'::jsonb || '{"a": 3, "c": 4}', '{"a": 1}'::jsonb || 'x'::text, json_array_length('[1, [2, 3]]'), jsonb_array_length('[]');
SELECT id, b - 'a', b - '{n,s}'::text[], b #- '{a,b,-1,c}' FROM doc WHERE id IN (1, 6, 7);
SELECT b - 'a', b - 0, b - -1, b - 7, b #- '{2,0}', b #- '{}' FROM doc WHERE id = 2;
SELECT '5'::jsonb - 'a';
SELECT '{}'::jsonb - 0;
SELECT '[1]'::jsonb #- '{a}';
SELECT jsonb_array_length('{}');
SELECT json_array_length('1');
SELECT p, jsonb_set(d, p, '9'), jsonb_set(d, p, '9', false) FROM (VALUES ('{"a": [1, 2], "b": 1}'::jsonb)) v (d), (VALUES ('{a,0}'::text[]), ('{a,-1}'), ('{a,5}'), ('{a,-5}'), ('{b}'), ('{c}'), ('{c,d}'), ('{b,c}'), ('{}')) w (p);
SELECT p, jsonb_insert(d, p, '9'), jsonb_insert(d, p, '9', true) FROM (VALUES ('{"a": [1, 2], "e": []}'::jsonb)) v (d), (VALUES ('{a,0}'::text[]), ('{a,-1}'), ('{a,5}'), ('{a,-5}'), ('{c}'), ('{e,0}')) w (p);
SELECT jsonb_insert('{"a": 1}', '{a}', '2');
SELECT jsonb_set('1', '{a}', '2');
SELECT jsonb_set('{"a": 1}', '{NULL}', '2');
SELECT jsonb_set('{"a": 1}', '{a}', NULL);

-- Casts to scalars.
SELECT '1.5'::jsonb::int, '1.50'::jsonb::numeric, '1e2'::jsonb::float8, 'true'::jsonb::bool, '7'::jsonb::bigint, '7'::jsonb::smallint, '0.5'::jsonb::real;
SELECT '"1"'::jsonb::int;
SELECT 'null'::jsonb::bool;
SELECT '1e10'::jsonb::int;
SELECT '1'::json::int;
SELECT 1::jsonb;

-- Order, equality and keys.
CREATE TABLE keyed (b jsonb PRIMARY KEY);
INSERT INTO keyed SELECT unnest(ARRAY['null', '[]', '{}', '"a"', '"B"', '""', '-10', '-9.5', '0', '0.01', '2', '10', 'true', 'false', '[null]', '[[]]', '[2]', '[1, 1]', '{"b": 1}', '{"aa": 1}', '{"b": 0, "aa": 1}']::jsonb[]);
SELECT b FROM keyed ORDER BY b;
SELECT b FROM keyed WHERE b > '2' ORDER BY b DESC LIMIT 3;
SELECT b FROM keyed WHERE b = '2.00';
INSERT INTO keyed VALUES ('[1.0, 1]');
SELECT count(DISTINCT b) FROM (VALUES ('{"a": 1}'::jsonb), ('{"a": 1.0}'), ('{"a": 2}')) v (b);
SELECT j = j FROM doc;
SELECT j FROM doc ORDER BY j;
SELECT DISTINCT j FROM doc;
-- differs: SQL/JSON path expressions are not built
SELECT b @? '$.a' FROM doc;
