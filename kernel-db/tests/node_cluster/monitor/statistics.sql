CREATE TABLE t (k int4 PRIMARY KEY, v int4);
INSERT INTO t VALUES (0, 0), (1, 0), (2, 0), (3, 0);

CREATE FUNCTION bump(key int4, divisor int4) RETURNS int4 LANGUAGE sql
    AS 'UPDATE t SET v = v + 1 / divisor WHERE k = key RETURNING v';

CREATE FUNCTION listed(key int4) RETURNS SETOF int4 LANGUAGE sql
    AS 'SELECT v FROM t WHERE k = key';

CREATE FUNCTION twice(n int4) RETURNS int4 LANGUAGE sql AS 'SELECT 2 * n';

CREATE FUNCTION poll(key int4, seconds float8) RETURNS bool LANGUAGE plpgsql AS $$
BEGIN
    PERFORM v FROM t WHERE k = key;
    RETURN wait_for_change(seconds);
END
$$;
