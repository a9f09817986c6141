CREATE TABLE t (k int4 PRIMARY KEY, v bytea);
CREATE TABLE kept (k int4 PRIMARY KEY, v text);
INSERT INTO kept VALUES (1, '');
-- 128 KiB that do not compress.
CREATE TABLE noise (k int4 PRIMARY KEY, v bytea);
INSERT INTO noise SELECT 1, decode(string_agg(md5(n::text), ''), 'hex') FROM generate_series(1, 8192) n;
CREATE FUNCTION finish() RETURNS void LANGUAGE sql SET dbos_provenance.essential = 'on'
AS $$ INSERT INTO kept VALUES (2, repeat('x', 999)) $$;
