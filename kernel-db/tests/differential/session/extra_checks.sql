-- The extra checks of PL/pgSQL.
CREATE FUNCTION first_of_two() RETURNS int LANGUAGE plpgsql AS $$
DECLARE x int; BEGIN SELECT g INTO x FROM generate_series(1, 2) g; RETURN x; END $$;
CREATE FUNCTION too_wide() RETURNS int LANGUAGE plpgsql AS $$
DECLARE x int; y int; BEGIN SELECT 1, 2 INTO x; SELECT 1 INTO x, y WHERE false; EXECUTE 'SELECT 3' INTO x, y; RETURN x; END $$;
SELECT first_of_two(), too_wide();
SET plpgsql.extra_errors = 'too_many_rows';
SELECT first_of_two();
SELECT too_wide();
SET plpgsql.extra_errors = 'strict_multi_assignment, shadowed_variables';
SELECT first_of_two();
SELECT too_wide();
CREATE FUNCTION shadows(x int) RETURNS int LANGUAGE plpgsql AS $$ DECLARE x int; BEGIN RETURN x; END $$;
CREATE FUNCTION apart() RETURNS void LANGUAGE plpgsql AS $$ BEGIN DECLARE x int; BEGIN END; DECLARE x int; BEGIN END; END $$;
SET plpgsql.extra_errors = 'everything';
RESET plpgsql.extra_errors; SHOW plpgsql.extra_errors;
SET plpgsql.extra_warnings = 'all';
DO $$ DECLARE x int; BEGIN SELECT g INTO x FROM generate_series(1, 2) g; SELECT 1, 2 INTO x; END $$;
CREATE FUNCTION shadows() RETURNS void LANGUAGE plpgsql AS $$
DECLARE x int; BEGIN FOR i IN 1..2 LOOP IF true THEN DECLARE i int; x int; y int; BEGIN END; END IF; END LOOP; END $$;
RESET plpgsql.extra_warnings;
