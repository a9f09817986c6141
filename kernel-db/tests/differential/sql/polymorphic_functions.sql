-- Functions with polymorphic arguments.
CREATE FUNCTION set_key("json" jsonb, key text, value anyelement) RETURNS jsonb LANGUAGE sql IMMUTABLE STRICT AS $$ SELECT "json" || jsonb_build_object(key, to_jsonb(value)) $$;
SELECT set_key('{}', 'a', 1), set_key('{}', 'a', 'x'::text), set_key('{}', 'a', ARRAY[1.5]), set_key('{}', 'a', NULL::int);
SELECT set_key('{}', 'a', 'x');
SELECT set_key(value => true, key => 'k', "json" => '{}');
CREATE FUNCTION twice(a anyelement) RETURNS anyarray LANGUAGE sql AS $$ SELECT ARRAY[a, a] $$;
SELECT twice(1), twice(2::int8), twice('2020-01-02'::date), pg_typeof(twice(1.5));
CREATE FUNCTION larger(a anyelement, b anyelement) RETURNS anyelement LANGUAGE plpgsql AS $$ DECLARE c a%TYPE := a; BEGIN IF b > a THEN c := b; END IF; RETURN c; END $$;
SELECT larger(1, 2), larger('b'::text, 'a'), larger(1.5, '2.5'), pg_typeof(larger(1::int2, 2::int2));
SELECT larger(1, 2.5);
CREATE FUNCTION common(a anycompatible, b anycompatible) RETURNS anycompatiblearray LANGUAGE sql AS $$ SELECT ARRAY[a, b] $$;
SELECT common(1, 2.5), common('a', 'b'), pg_typeof(common(1, 2::int8));
CREATE FUNCTION ends(a anyarray, OUT first anyelement, OUT last anyelement) LANGUAGE sql AS $$ SELECT a[1], a[cardinality(a)] $$;
SELECT * FROM ends(ARRAY['a', 'b', 'c']);
SELECT * FROM ends(5);
CREATE FUNCTION items(a anyarray) RETURNS SETOF anyelement LANGUAGE plpgsql AS $$ BEGIN RETURN QUERY SELECT unnest(a); END $$;
SELECT * FROM items(ARRAY[3, 4]) ORDER BY 1;
CREATE FUNCTION numbered(a anyarray) RETURNS TABLE (n int8, v anyelement) LANGUAGE sql AS $$ SELECT o, x FROM unnest(a) WITH ORDINALITY u (x, o) $$;
SELECT * FROM numbered(ARRAY[true, false]) ORDER BY 1;
CREATE FUNCTION smallest(VARIADIC a anyarray) RETURNS anyelement LANGUAGE sql AS $$ SELECT min(x) FROM unnest(a) x $$;
SELECT smallest(3, 1, 2), smallest(VARIADIC ARRAY['b', 'a']);
CREATE FUNCTION repeated(a anynonarray, n int) RETURNS anyarray LANGUAGE plpgsql AS $$ BEGIN IF n = 1 THEN RETURN ARRAY[a]; END IF; RETURN a || repeated(a, n - 1); END $$;
SELECT repeated(7, 3), repeated(true, 2);
SELECT repeated(ARRAY[1], 2);
-- An exact signature comes first.
CREATE FUNCTION twice(a text) RETURNS text LANGUAGE sql AS $$ SELECT a || a $$;
SELECT twice('a'::text), twice('a'), twice(1);
-- Enums and rows.
CREATE TYPE mood AS ENUM ('low', 'high');
CREATE FUNCTION lowest(a anyenum) RETURNS anyenum LANGUAGE sql AS $$ SELECT enum_first(a) $$;
SELECT lowest('high'::mood);
SELECT lowest(1);
CREATE TABLE pair (k int PRIMARY KEY, v text);
INSERT INTO pair VALUES (1, 'one');
CREATE FUNCTION same(a anyelement) RETURNS anyelement LANGUAGE plpgsql AS $$ BEGIN RETURN a; END $$;
SELECT (same(p)).v, set_key('{}', 'row', p) FROM pair p;
-- In stored definitions, and after a replacement.
CREATE VIEW doubled AS SELECT twice(k) AS ks FROM pair;
CREATE OR REPLACE FUNCTION twice(a anyelement) RETURNS anyarray LANGUAGE sql AS $$ SELECT ARRAY[a, a, a] $$;
SELECT * FROM doubled;
DROP FUNCTION twice(anyelement);
-- The catalogue.
SELECT proname, proargtypes::text, prorettype, provariadic, pg_get_function_arguments(oid), pg_get_function_result(oid) FROM pg_proc WHERE proname IN ('ends', 'smallest', 'common', 'numbered') ORDER BY 1;
SELECT pg_get_functiondef('same(anyelement)'::regprocedure), 'ends(anyarray)'::regprocedure::text;
COMMENT ON FUNCTION same(anyelement) IS 'the same';
DROP FUNCTION same(anyelement), ends(anyarray);
-- Invalid definitions.
CREATE FUNCTION bad(a int) RETURNS anyelement LANGUAGE sql AS $$ SELECT a $$;
CREATE FUNCTION bad(a anyelement) RETURNS anycompatible LANGUAGE sql AS $$ SELECT a $$;
CREATE FUNCTION bad(a anyelement) RETURNS int RETURN 1;
CREATE FUNCTION bad(a anyelement) RETURNS int LANGUAGE sql AS $$ SELEC 1 $$;
CREATE FUNCTION wrong(a anyelement) RETURNS anyelement LANGUAGE sql AS $$ SELECT a + 1 $$;
SELECT wrong(1), wrong('2020-01-01'::date);
SELECT wrong(true);
