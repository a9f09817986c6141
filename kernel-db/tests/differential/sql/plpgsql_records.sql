-- PL/pgSQL: a record has the fields of the assignment that ran last, or none.
CREATE TABLE usr (id int PRIMARY KEY, name text);
INSERT INTO usr VALUES (1, 'ann'), (2, 'bo'), (3, 'cy');
CREATE TABLE org (id int PRIMARY KEY, title text);
INSERT INTO org VALUES (1, 'acme');
CREATE TYPE pair AS (a int, b int);
-- Runs a body compiled or statement by statement. The body appends to `s`.
CREATE FUNCTION define(name text, variables text, body text) RETURNS void LANGUAGE plpgsql AS $$ BEGIN EXECUTE format('CREATE OR REPLACE FUNCTION %I() RETURNS text LANGUAGE plpgsql AS %L', name, 'DECLARE s text := ''''; ' || variables || ' BEGIN ' || body || ' RETURN s; END'); END $$;
CREATE FUNCTION outcome(name text) RETURNS text LANGUAGE plpgsql AS $$ DECLARE s text; BEGIN EXECUTE format('SELECT %I()', name) INTO s; RETURN s; EXCEPTION WHEN OTHERS THEN RETURN SQLSTATE; END $$;
CREATE FUNCTION run(variables text, body text, OUT compiled text, OUT late text) LANGUAGE plpgsql AS $$ BEGIN PERFORM define('early', variables, body); PERFORM define('late', variables, 'EXECUTE ''SELECT 1''; ' || body); compiled := outcome('early'); late := outcome('late'); END $$;
-- Loops.
SELECT run('r record; prev record;', $$FOR r IN SELECT * FROM usr ORDER BY id LOOP IF prev IS NULL THEN s := 'first'; ELSIF prev.id < r.id THEN s := s || prev.name; END IF; prev := r; END LOOP;$$);
SELECT run('r record; prev record;', $$FOR r IN SELECT * FROM usr ORDER BY id LOOP IF prev IS NULL OR prev.id < r.id THEN s := s || r.name; END IF; prev := r; END LOOP;$$);
SELECT run('a record; b record; c record;', $$FOR i IN 1..4 LOOP s := concat(s, '/', c); c := b; b := a; SELECT i AS n INTO a; END LOOP;$$);
SELECT run('r record;', $$FOR i IN 1..3 LOOP s := concat(s, to_jsonb(r)); IF i = 1 THEN SELECT * INTO r FROM usr WHERE id = 1; CONTINUE; END IF; SELECT * INTO r FROM org; END LOOP;$$);
SELECT run('r record;', $$LOOP SELECT 1 AS a INTO r; EXIT WHEN s = ''; SELECT 'x' AS b INTO r; END LOOP; s := to_jsonb(r);$$);
SELECT run('r record;', $$WHILE r IS NULL LOOP s := s || '.'; SELECT 1 AS a INTO r; END LOOP;$$);
SELECT run('r record;', $$SELECT 0 AS n INTO r; <<w>> WHILE r.n < 3 LOOP SELECT 'x' AS pad, r.n + 1 AS n INTO r; CONTINUE w WHEN r.n = 2; s := s || r.n; END LOOP;$$);
SELECT run('r record;', $$FOR r IN SELECT * FROM usr ORDER BY id LOOP s := s || r.name; SELECT 1.5 AS x INTO r; END LOOP; s := s || r.x;$$);
SELECT run('r record;', $$FOR r IN SELECT * FROM usr WHERE false LOOP END LOOP; s := to_jsonb(r);$$);
SELECT run('r record;', $$r := ROW(0); FOR i IN 1..3 LOOP r := ROW(r.f1 + i, i); END LOOP; s := r;$$);
SELECT run('r record;', $$FOREACH r IN ARRAY ARRAY[(1, 2), NULL]::pair[] LOOP IF s = '' THEN s := r.b; END IF; END LOOP; s := s || (r IS NULL); s := concat(s, r);$$);
SELECT run('r record;', $$SELECT 7 AS x INTO r; FOREACH r IN ARRAY '{}'::pair[] LOOP END LOOP; s := to_jsonb(r);$$);
SELECT run('r record; c CURSOR FOR SELECT * FROM org;', $$OPEN c; FOR i IN 1..3 LOOP s := concat(s, '/', r); FETCH c INTO r; END LOOP; CLOSE c;$$);
-- Too many combinations of shapes to compile in advance.
SELECT run((SELECT string_agg(format('r%s record;', n), ' ') FROM generate_series(1, 12) n), (SELECT string_agg(format('IF %s %% 3 = 0 THEN SELECT %1$s INTO r%1$s; END IF;', n), ' ') || ' s := concat(' || string_agg('r' || n, ', ') || ');' FROM generate_series(1, 12) n));
-- Branches.
SELECT run('r record;', $$IF s = '' THEN SELECT * INTO r FROM usr WHERE id = 1; ELSE SELECT * INTO r FROM org; END IF; s := to_jsonb(r);$$);
SELECT run('r record;', $$IF s = '' THEN SELECT * INTO r FROM usr WHERE id = 1; ELSE SELECT * INTO r FROM org; END IF; s := r.title;$$);
SELECT run('r record;', $$CASE s WHEN '' THEN SELECT 1 AS v INTO r; WHEN 'x' THEN SELECT 'a' AS v INTO r; END CASE; r.v := '05'; s := r.v;$$);
SELECT run('r record;', $$CASE WHEN r IS NULL THEN s := 'none'; WHEN r.id = 1 THEN s := 'one'; END CASE;$$);
SELECT run('r record;', $$IF s <> '' THEN SELECT * INTO r FROM org; END IF; s := r.id;$$);
SELECT run('r record;', $$IF s <> '' THEN SELECT * INTO r FROM org; END IF; r.id := 1;$$);
SELECT run('r record;', $$SELECT * INTO r FROM org; r.name := 1;$$);
SELECT run('r record;', $$SELECT * INTO r FROM org; IF s = '' THEN r := NULL; END IF; s := r.id;$$);
SELECT run('r record; p pair;', $$r := p; s := concat(r IS NULL, to_jsonb(r)); p.a := 1; r := p; s := s || r.a;$$);
-- Inner blocks and handlers.
SELECT run('', $$FOR i IN 3..4 LOOP DECLARE r record; u usr; BEGIN IF i = 3 THEN SELECT * INTO r FROM usr WHERE id = i; u := r; END IF; s := concat(s, '/', r, u); END; END LOOP;$$);
SELECT run('r record;', $$<<b>> BEGIN SELECT 1 AS a INTO r; EXIT b WHEN s = ''; SELECT 2 AS b INTO r; END; s := to_jsonb(r);$$);
SELECT run('r record;', $$BEGIN SELECT 1 AS a INTO r; SELECT 1 / (id - 1) AS b INTO r FROM org; EXCEPTION WHEN division_by_zero THEN s := to_jsonb(r); END; s := s || r.a;$$);
SELECT run('r record;', $$BEGIN SELECT * INTO STRICT r FROM usr; EXCEPTION WHEN too_many_rows THEN s := r IS NULL; END; s := s || r.id;$$);
SELECT run('r record;', $$IF s = '' THEN SELECT 4 AS n INTO r; END IF; DECLARE n int := r.n; r record := r; m int := r.n; BEGIN r.n := 0; s := n + m + r.n; END;$$);
-- Columns of one name.
SELECT run('r record;', $$SELECT 1, 2, 3 AS a, 'x' AS a INTO r; s := concat(r, r.a, row_to_json(r));$$);
SELECT run('r record; p pair;', $$SELECT 1, 2 INTO r; p := r; s := p;$$);
-- A row variable is NULL until it is assigned.
SELECT run('u usr;', $$s := concat(to_jsonb(u), '/', u.id, '/', u); u.id := NULL; s := s || u::text; u := NULL; s := concat(s, '/', u);$$);
SELECT run('u usr%ROWTYPE; p pair;', $$SELECT * INTO u FROM usr WHERE false; SELECT 1, 2 INTO p WHERE false; s := concat(u, p);$$);
SELECT run('u usr; v usr; r record;', $$SELECT * INTO r FROM org; v := u; r := u; s := concat(v, '/', r); s := s || r.id;$$);
SELECT run('u usr; p pair;', $$u := '(1,a)'; p := ROW(1.6, '2', 3); s := concat(u, p); u := ROW(5); p := u; s := concat(s, u, p);$$);
SELECT run('u usr%ROWTYPE := ROW(1, ''a'');', $$u.id := u.id + 1; s := u;$$);
-- A failed assignment changes no field of a row, but the first variables of a list.
SELECT run('p pair := (7, 8);', $$BEGIN SELECT 1, 'x' INTO p; EXCEPTION WHEN OTHERS THEN s := SQLSTATE || p::text; END;$$);
CREATE TABLE point2 (x int, y int);
SELECT run('p point2;', $$p.x := 7; BEGIN SELECT 1, 'x' INTO p; EXCEPTION WHEN OTHERS THEN s := SQLSTATE || p::text; END;$$);
SELECT run('a int; b int;', $$BEGIN SELECT 1, 'x' INTO a, b; EXCEPTION WHEN OTHERS THEN s := SQLSTATE || a; END;$$);
-- Domains.
CREATE DOMAIN ordered AS pair CHECK ((VALUE).a < (VALUE).b);
SELECT run('o ordered;', $$SELECT 5, 1 INTO o;$$);
SELECT run('o ordered;', $$SELECT 1, 5 INTO o; SELECT 7, 9 INTO o; s := o; BEGIN o.a := 10; EXCEPTION WHEN check_violation THEN s := s || o::text; END;$$);
SELECT run('o ordered;', $$o := ROW(5, 1);$$);
CREATE DOMAIN positive AS int NOT NULL CHECK (VALUE > 0);
CREATE TABLE stock (id int PRIMARY KEY, amount positive);
INSERT INTO stock VALUES (1, 1);
SELECT run('t stock;', $$t.id := 1; s := t; SELECT * INTO t FROM stock WHERE false; s := s || t::text;$$);
SELECT run('t stock;', $$t.amount := -1;$$);
SELECT run('t stock;', $$SELECT 1, NULL::int INTO t;$$);
SELECT run('r record;', $$SELECT * INTO r FROM stock; r.amount := 0;$$);
SELECT run('a positive := 1; b a%TYPE := 1;', $$b := 0;$$);
CREATE FUNCTION negate(x anyelement) RETURNS text LANGUAGE plpgsql AS $$ DECLARE y x%TYPE := x; BEGIN y := -5; RETURN y; END $$;
SELECT negate(5);
SELECT negate(5::positive);
SELECT negate(amount) FROM stock;
-- Modifiers.
CREATE TABLE item (id int PRIMARY KEY, price numeric(6,2), code varchar(3), pad char(3), bits bit(2), at timestamp(0), span interval minute, prices numeric(3,1)[]);
INSERT INTO item (id, price) VALUES (1, 1);
CREATE DOMAIN cents AS numeric(6,2);
SELECT run('p item.price%TYPE := 100 / 3.0; q p%TYPE; c item.pad%TYPE := ''a'';', $$q := p / 7; s := concat(p, '/', q, '/', c, '/');$$);
SELECT run('c item.code%TYPE;', $$c := 'toolong';$$);
SELECT run('b item.bits%TYPE;', $$b := B'101';$$);
SELECT run('i item%ROWTYPE;', $$i.price := 1.005; i.pad := 'a'; i.at := '2020-01-01 10:00:00.6'; i.span := '1:02:03'; i.prices[1] := 1.25; s := i;$$);
SELECT run('i item;', $$SELECT 1, 1.005, 'ab  ', 'a' INTO i; s := i; i := ROW(1, 2.345); s := s || i::text;$$);
SELECT run('i item; p item.price%TYPE;', $$FOR i IN SELECT 1, 1.005 LOOP s := i.price; END LOOP; FOREACH p IN ARRAY ARRAY[2.345] LOOP s := s || p; END LOOP;$$);
SELECT run('r record; q record;', $$SELECT * INTO r FROM item; q := r; r.price := 1.005; q.price := 2.005; s := concat(r.price, q.price);$$);
SELECT run('r record;', $$IF s = '' THEN SELECT price + 0 AS price INTO r FROM item; ELSE SELECT price INTO r FROM item; END IF; r.price := 1.005; s := r.price;$$);
SELECT run('r record; v numeric(3,1);', $$SELECT 1::numeric(6,2) AS a, v AS b, 1::cents AS c INTO r; r.a := 1.005; r.b := 1.25; r.c := 1.005; s := r;$$);
SELECT run('r record; v numeric(3,1);', $$r := ROW(1::numeric(6,2), v, 1.0); r.f1 := 1.005; r.f2 := 1.25; r.f3 := 1.25; s := r;$$);
SELECT run('r record;', $$EXECUTE 'SELECT * FROM item' INTO r; r.price := 1.005; s := r.price;$$);
SELECT run('r record; c CURSOR (p numeric(3,1)) FOR SELECT price, p FROM item;', $$OPEN c(1.25); FETCH c INTO r; CLOSE c; r.price := 1.005; s := r;$$);
SELECT run('r record;', $$WITH w AS (SELECT price FROM item) SELECT * INTO r FROM w; r.price := 1.005; s := r;$$);
SELECT run('r record;', $$SELECT price INTO r FROM item UNION ALL SELECT price FROM item; r.price := 1.005; s := r;$$);
SELECT run('r record;', $$UPDATE item SET id = id RETURNING price INTO r; r.price := 1.005; s := r;$$);
SELECT run('r record;', $$SELECT coalesce(price, price) AS p INTO r FROM item; r.p := 1.005; s := r;$$);
SELECT run('r record;', $$SELECT coalesce(price, 0) AS p INTO r FROM item; r.p := 1.005; s := r;$$);
SELECT run('r record;', $$SELECT greatest(price, id::numeric(6,2)) AS p INTO r FROM item; r.p := 1.005; s := r;$$);
SELECT run('r record;', $$SELECT nullif(price, 0) AS p INTO r FROM item; r.p := 1.005; s := r;$$);
SELECT run('r record;', $$SELECT CASE id WHEN 0 THEN price ELSE price END AS p INTO r FROM item; r.p := 1.005; s := r;$$);
SELECT run('r record;', $$SELECT CASE WHEN id > 0 THEN price END AS p INTO r FROM item; r.p := 1.005; s := r;$$);
SELECT run('r record;', $$SELECT (SELECT price FROM item LIMIT 1) AS p INTO r FROM item; r.p := 1.005; s := r;$$);
CREATE FUNCTION items() RETURNS SETOF item LANGUAGE sql AS 'SELECT * FROM item';
SELECT run('r record;', $$SELECT * INTO r FROM items(); r.price := 1.005; s := r.price;$$);
SELECT run('i item;', $$i := jsonb_populate_record(i, '{"price": 1.005}'); s := concat(i, pg_typeof(i));$$);
SELECT run('r record; i item;', $$r := items(); i := items(); s := concat(r.id, i.price);$$);
-- Arguments and scalar results lose a modifier, unless it is a domain's.
CREATE FUNCTION loose(a numeric(6,2), b cents, OUT c numeric(6,2), OUT d cents, OUT e numeric) LANGUAGE plpgsql AS $$ DECLARE v a%TYPE := 1.005; BEGIN a := 1.005; b := 1.005; c := a + b; d := 1.005; e := v; END $$;
SELECT * FROM loose(1, 1);
-- A returned row must have the types of the result.
CREATE FUNCTION returned(n int) RETURNS pair LANGUAGE plpgsql AS $$ DECLARE r record; u usr; BEGIN CASE n WHEN 1 THEN RETURN ROW(1.6, 2); WHEN 2 THEN RETURN ROW(1, 2, 3); WHEN 3 THEN RETURN (1, 2); WHEN 4 THEN SELECT 1::bigint, 2 INTO r; WHEN 5 THEN SELECT 1, 2 INTO r; WHEN 6 THEN RETURN u; WHEN 7 THEN RETURN ROW(1, NULL); WHEN 8 THEN RETURN ROW(1.6, 2)::pair; WHEN 9 THEN RETURN ROW(1, '2'); ELSE NULL; END CASE; RETURN r; END $$;
SELECT returned(1);
SELECT returned(2);
SELECT returned(3), returned(5), returned(6), returned(8), returned(10);
SELECT returned(4);
SELECT returned(7);
SELECT returned(9);
CREATE TYPE priced AS (price numeric(6,2));
CREATE FUNCTION each_priced(n int) RETURNS SETOF priced LANGUAGE plpgsql AS $$ DECLARE r record; v numeric(6,2) := 1; BEGIN CASE n WHEN 1 THEN RETURN NEXT ROW(1.005); WHEN 2 THEN RETURN NEXT ROW(v); RETURN NEXT ROW(1.005::numeric(6,2)); WHEN 3 THEN RETURN NEXT r; WHEN 4 THEN SELECT price INTO r FROM item; RETURN NEXT r; WHEN 5 THEN RETURN NEXT ROW(1); END CASE; END $$;
SELECT * FROM each_priced(1);
SELECT * FROM each_priced(2);
SELECT * FROM each_priced(3);
SELECT * FROM each_priced(4);
SELECT * FROM each_priced(5);
