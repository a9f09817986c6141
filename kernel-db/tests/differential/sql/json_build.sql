-- Building JSON from SQL values and rows, and taking it apart into rows.

SELECT to_json(1.50), to_json(E'a"\n'::text), to_json(true), to_json('NaN'::float8), to_json(1e30::float8), to_jsonb(1e30::float8), to_json(NULL::int), to_json('\x01'::bytea), to_json(interval '1 day');
SELECT to_json(date '2026-01-02'), to_json(timestamp '2026-01-02 03:04:05.6'), to_jsonb(timestamptz '2026-01-02 03:04+00'), to_json(time '03:04'), to_json(timestamp 'infinity'), to_json(timestamptz '0044-01-02 BC');
SELECT to_json(ARRAY[1, NULL]), to_jsonb(ARRAY['a', 'b']), array_to_json('{{1,2},{3,4}}'::int[]), array_to_json('{{1,2},{3,4}}'::int[], true), to_json('{}'::int[]), to_json(ARRAY['{"a":  1}'::json]);
SELECT to_json('a');
SELECT json_build_object('b', 1, 'a', NULL, 2, ARRAY[1], true, json_build_array(1, 'x', NULL)), jsonb_build_object('b', 1, 'a', 'x', 'b', 2), json_build_object(), jsonb_build_array(), jsonb_build_array(ARRAY[1, 2]);
SELECT json_build_object('a');
SELECT json_build_object(NULL, 1);
SELECT jsonb_build_object(NULL, 1);
SELECT json_build_object(ARRAY[1], 1);
SELECT json_object('{a,1,b,NULL}'), json_object('{{a,1},{b,2}}'), jsonb_object('{b,a}', '{1,2}'), json_object('{}');
SELECT json_object('{a}');
SELECT json_object('{a}', '{1,2}');
SELECT json_object('{NULL,1}');

CREATE TABLE pet (id int PRIMARY KEY, name text, "Born" date, tags text[]);
CREATE TABLE bare (a int, b text);
INSERT INTO pet VALUES (1, 'Rex', '2020-01-02', '{dog}'), (2, NULL, NULL, NULL);
INSERT INTO bare VALUES (1, 'x');
SELECT row_to_json(pet), to_jsonb(pet), row_to_json(pet, true), row_to_json(ROW(id, name)) FROM pet;
SELECT to_jsonb(bare), to_jsonb(bare) - 'a' FROM bare;
SELECT row_to_json(t) FROM (SELECT id AS key, upper(name), p FROM pet p) t;
SELECT row_to_json(t) FROM (VALUES (1, 2)) t (x, y);
SELECT json_agg(t ORDER BY id), jsonb_agg(t ORDER BY id), array_to_json(array_agg(t ORDER BY id)) FROM (SELECT id, name FROM pet) t;
SELECT json_agg(name ORDER BY id), jsonb_agg(DISTINCT id), json_agg(id) FILTER (WHERE false), json_object_agg(id, name ORDER BY id), jsonb_object_agg(id, tags) FROM pet;
SELECT id, json_build_object('pet', p, 'others', (SELECT coalesce(json_agg(o), '[]') FROM pet o WHERE o.id > p.id)) FROM pet p;
SELECT b.a, to_json(p) FROM bare b LEFT JOIN pet p ON p.id = 7;
SELECT json_object_agg(name, id) FROM pet;
SELECT jsonb_object_agg(name, id) FROM pet;
CREATE FUNCTION as_json(wanted int) RETURNS jsonb LANGUAGE plpgsql AS $$
DECLARE r record; p pet%ROWTYPE;
BEGIN
    SELECT id AS n, name INTO r FROM pet WHERE id = wanted;
    SELECT * INTO p FROM pet WHERE id = wanted;
    RETURN jsonb_build_array(r, p);
END $$;
SELECT as_json(1);
CREATE FUNCTION pair(OUT p int, OUT q int) LANGUAGE sql AS 'SELECT 1, 2';
SELECT to_json(pair()), (SELECT to_json(x) FROM pair() x);
