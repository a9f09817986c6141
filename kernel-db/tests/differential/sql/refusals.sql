-- What is not supported is refused with 0A000, and only a handler that names it catches that.
CREATE TABLE a (k int PRIMARY KEY);
CREATE FUNCTION pair(OUT p int, OUT q int) LANGUAGE plpgsql AS $$ BEGIN p := 1; q := 2; END $$;
CREATE FUNCTION second_of() RETURNS int LANGUAGE plpgsql AS $$ BEGIN RETURN (pair()).q; EXCEPTION WHEN others THEN RETURN -1; END $$;
SELECT second_of();
CREATE FUNCTION located() RETURNS text LANGUAGE plpgsql AS $$ BEGIN RETURN point(1, 2); EXCEPTION WHEN others THEN RETURN 'hidden'; END $$;
-- differs: not built: geometry
SELECT located();
CREATE FUNCTION parsed(t text) RETURNS text LANGUAGE plpgsql AS $$ BEGIN RETURN t::numeric::int; EXCEPTION WHEN others THEN RETURN 'hidden'; END $$;
SELECT parsed('x');
-- differs: WHEN others does not catch 0A000
SELECT parsed('NaN');
CREATE FUNCTION formatted() RETURNS text LANGUAGE plpgsql AS $$ BEGIN RETURN xmlcomment('a'); EXCEPTION WHEN others THEN RETURN 'hidden'; END $$;
-- differs: not built: this function
SELECT formatted();
CREATE FUNCTION misspelt() RETURNS text LANGUAGE plpgsql AS $$ BEGIN RETURN no_such(); EXCEPTION WHEN undefined_function THEN RETURN 'caught'; END $$;
SELECT misspelt();
SELECT log(true);
-- A procedure's own 0A000 is caught.
CREATE FUNCTION raises() RETURNS text LANGUAGE plpgsql AS $$ BEGIN RAISE feature_not_supported; EXCEPTION WHEN others THEN RAISE; END $$;
CREATE FUNCTION catches(more bool) RETURNS text LANGUAGE plpgsql AS $$
BEGIN
    BEGIN
        PERFORM raises();
    EXCEPTION WHEN feature_not_supported THEN
        IF NOT more THEN RETURN 'caught'; END IF;
    END;
    RETURN located();
EXCEPTION WHEN others THEN RETURN 'hidden';
END $$;
SELECT catches(false);
-- differs: not built: geometry
SELECT catches(true);
-- The refusal does not wait for a row.
CREATE FUNCTION pairs() RETURNS TABLE (p int, q int) LANGUAGE sql AS 'SELECT 1, 2';
SELECT pairs() FROM a;
-- A user's function may have the name of a built-in function that is missing here.
CREATE FUNCTION age(n int, m int, o int) RETURNS int LANGUAGE sql AS 'SELECT n + m + o';
SELECT age(1, 2, 3);
-- Functions that take the name of a relation.
SELECT pg_total_relation_size('a') > 0;
SELECT pg_total_relation_size('no_such');
SELECT pg_relation_is_publishable('pg_class');
-- A handler that names the condition catches a refusal.
CREATE FUNCTION whole(t text) RETURNS int LANGUAGE plpgsql AS $$ BEGIN RETURN t::numeric::int; EXCEPTION WHEN feature_not_supported THEN RETURN -1; END $$;
SELECT whole('NaN');
