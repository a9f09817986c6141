CREATE SEQUENCE counter;
CREATE TABLE log (note text);
CREATE INDEX ON t (k, length(v));

CREATE FUNCTION append(p int, more text) RETURNS text LANGUAGE plpgsql AS $$
DECLARE old text;
BEGIN
    SELECT v INTO old FROM t WHERE k = p FOR UPDATE;
    INSERT INTO t VALUES (p, more) ON CONFLICT (k) DO UPDATE SET v = old || more;
    IF more = 'fail' THEN
        RAISE 'refused';
    END IF;
    RETURN (SELECT v FROM t WHERE k = p);
END $$;

CREATE FUNCTION peek(p int) RETURNS text LANGUAGE sql AS 'SELECT v FROM t WHERE k = p';

CREATE FUNCTION everything(p int) RETURNS text LANGUAGE plpgsql AS $$
BEGIN
    INSERT INTO log VALUES ('called');
    PERFORM pg_notify('channel', 'called'), pg_advisory_xact_lock(p);
    BEGIN
        INSERT INTO t VALUES (p, 'taken');
    EXCEPTION WHEN unique_violation THEN
        NULL;
    END;
    RETURN concat_ws(' ', now(), clock_timestamp(), random(), gen_random_uuid(), nextval('counter'),
        current_user, peek(p));
END $$;

CREATE FUNCTION total() RETURNS TABLE (value text, n int8) LANGUAGE sql AS $$
    SELECT v, count(*) FROM t GROUP BY v ORDER BY v
$$;

CREATE FUNCTION dynamic(p int) RETURNS text LANGUAGE plpgsql AS $$
DECLARE result text;
BEGIN
    EXECUTE 'SELECT v FROM t WHERE k = $1' INTO result USING p;
    RETURN result;
END $$;

CREATE FUNCTION twice(n int) RETURNS int LANGUAGE sql AS 'SELECT 2 * n';
