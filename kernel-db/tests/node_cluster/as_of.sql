-- The schema of as_of.rs and read_only.rs.
CREATE TABLE t (k int4 PRIMARY KEY, v int4);
INSERT INTO t SELECT g, g FROM generate_series(1, 10) g;
CREATE SEQUENCE s;
CREATE VIEW summary AS SELECT sum(v) AS total FROM t;

CREATE FUNCTION key_of(n int4) RETURNS int4 LANGUAGE sql AS 'SELECT k FROM t WHERE v = n';

CREATE FUNCTION keys_below(n int4) RETURNS SETOF int4 LANGUAGE plpgsql AS $$
BEGIN
    RETURN QUERY SELECT k FROM t WHERE v < n;
END $$;

CREATE FUNCTION run(command text) RETURNS int8 LANGUAGE plpgsql AS $$
DECLARE
    result int8;
BEGIN
    EXECUTE command INTO result;
    RETURN result;
END $$;

CREATE FUNCTION add_if(wanted bool) RETURNS int8 LANGUAGE plpgsql AS $$
BEGIN
    IF wanted THEN
        UPDATE t SET v = v + 1 WHERE k = 1;
    END IF;
    RETURN (SELECT sum(v) FROM t);
END $$;

CREATE FUNCTION add_anyway() RETURNS int8 SET default_transaction_read_only = off
LANGUAGE sql AS 'SELECT add_if(true)';
