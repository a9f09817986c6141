-- Functions that take JSON apart into rows.

SELECT * FROM json_each('{"b": [1,  2], "a": null, "b": "x\n"}');
SELECT * FROM json_each_text('{"b": [1,  2], "a": null, "b": "x\n"}');
SELECT key, value FROM jsonb_each('{"b": [1,  2], "a": null}');
SELECT e.* FROM jsonb_each_text('{"b": "x", "a": null}') e;
SELECT * FROM json_array_elements('[1, {"a":  2}, null]');
SELECT value, e ->> 'a' FROM jsonb_array_elements('[1, {"a":  2}, null]') e;
SELECT * FROM jsonb_array_elements_text('["a", null, 1]') WITH ORDINALITY AS t (item, n);
SELECT json_array_elements_text('["a", "b"]'), jsonb_object_keys('{"bb": 1, "c": 2, "a": 3}');
SELECT k FROM json_object_keys('{"b": 1, "a": 2}') k;
SELECT count(*) FROM jsonb_each(NULL);
SELECT * FROM jsonb_each('[]');
SELECT * FROM json_array_elements('{}');
SELECT * FROM jsonb_object_keys('1');
CREATE TABLE basket (id int PRIMARY KEY, items jsonb);
INSERT INTO basket VALUES (1, '[{"n": 2}, {"n": 3}]'), (2, '[]');
SELECT id, sum((item ->> 'n')::int) FROM basket, jsonb_array_elements(items) item GROUP BY id;
SELECT * FROM json_to_record('{"a": 1, "b": [1, 2], "c": {"x":  1}, "d": "2026-01-02", "s": "q", "n": null}') AS r (a int, b int[], c json, d date, s jsonb, n jsonb, z text);
SELECT * FROM jsonb_to_recordset('[{"a": 1, "b": {"x": 1}}, {"a": "2", "m": [[1], [2]], "t": ["a\"b", null]}]') AS r (a int, b text, m int[], t text[]);
SELECT * FROM jsonb_to_record('{"a": 1.5}') AS r (a int);
SELECT * FROM jsonb_to_record('{"a": 1}') AS r (a int[]);
SELECT * FROM jsonb_to_record('[]') AS r (a int);
SELECT * FROM jsonb_to_recordset('[1]') AS r (a int);
