-- CREATE EXTENSION, uuid-ossp and pgcrypto.

SELECT uuid_generate_v4();
SELECT digest('a', 'md5');
SELECT 'a'::citext;
SELECT similarity('a', 'b');
SELECT 'a'::text % 'b';
SELECT 'a'::text <% 'b';
CREATE EXTENSION plpgsql;
CREATE EXTENSION IF NOT EXISTS plpgsql WITH SCHEMA pg_catalog;
COMMENT ON EXTENSION plpgsql IS 'PL/pgSQL procedural language';
ALTER EXTENSION plpgsql SET SCHEMA public;
CREATE EXTENSION nonsense;
DO $$ BEGIN CREATE EXTENSION nonsense; EXCEPTION WHEN OTHERS THEN CREATE EXTENSION pgcrypto CASCADE; PERFORM digest('a', 'md5'); END $$;
DO $$ BEGIN CREATE EXTENSION citext; RAISE 'undone'; END $$;
CREATE EXTENSION citext VERSION '0.1';
CREATE EXTENSION citext SCHEMA nowhere;
CREATE EXTENSION citext SCHEMA public SCHEMA public;
DROP EXTENSION citext;
DROP EXTENSION IF EXISTS citext, nonsense CASCADE;
SELECT count(*), to_regtype('citext') FROM pg_type WHERE typname = 'citext';

-- Users' functions with the names of members.
CREATE FUNCTION uuid_generate_v4() RETURNS uuid LANGUAGE sql AS 'SELECT md5(''a'')::uuid';
CREATE TABLE own (k uuid DEFAULT uuid_generate_v4());
CREATE EXTENSION "uuid-ossp";
CREATE SCHEMA ext;
CREATE EXTENSION "uuid-ossp" WITH SCHEMA ext VERSION '1.1';
INSERT INTO own DEFAULT VALUES RETURNING k, k = uuid_generate_v4(), k = ext.uuid_generate_v4();
CREATE FUNCTION digest(text, text) RETURNS bytea LANGUAGE sql AS 'SELECT NULL::bytea';
CREATE FUNCTION digest(int) RETURNS bytea LANGUAGE sql AS 'SELECT digest($1::text, ''sha1'')';
SELECT digest(1), digest('1', 'sha1');

SELECT uuid_nil();
SELECT public.uuid_nil();
SELECT ext.uuid_nil(), ext.uuid_ns_oid(), ext.uuid_ns_x500(), ext.uuid_generate_v3(ext.uuid_ns_dns(), 'é'), ext.uuid_generate_v5(ext.uuid_ns_url(), ''), ext.uuid_generate_v5(NULL, 'a');
SELECT * FROM ext.uuid_nil();
SELECT count(DISTINCT u), min(substr(u::text, 15, 2)) FROM (SELECT ext.uuid_generate_v1() u FROM generate_series(1, 50)) s;
SELECT a, digest('é', a), public.digest('\x00'::bytea, a), hmac('m', 'k', a), hmac('m'::bytea, repeat('k', 100)::bytea, a) FROM unnest('{md5,sha1,sha224,SHA256,sha384,sha512,NULL}'::text[]) a;
SELECT digest('a', 'nonsense');
SELECT hmac(1, 2, 3);
SELECT length(gen_random_bytes(1024)), gen_random_bytes(16) = gen_random_bytes(16), gen_random_bytes(NULL), public.gen_random_uuid() IS NULL;
SELECT gen_random_bytes(0);
SELECT gen_random_bytes(1025);
SELECT length(gen_salt('bf'));

-- Stored definitions follow the extension, and depend on it.
CREATE EXTENSION citext SCHEMA ext VERSION '1.5';
CREATE EXTENSION pg_trgm SCHEMA pg_catalog;
CREATE TABLE t (k uuid PRIMARY KEY DEFAULT ext.uuid_generate_v4(), token bytea UNIQUE DEFAULT gen_random_bytes(16), v text CHECK (v::ext.citext IS NOT NULL), c ext.citext[]);
CREATE INDEX hashed ON t (digest(v, 'sha1'));
CREATE VIEW nil AS SELECT ext.uuid_nil();
CREATE VIEW near AS SELECT v % 'word' AS is_near FROM t;
CREATE FUNCTION takes(ext.citext) RETURNS int LANGUAGE sql AS 'SELECT 1';
CREATE DOMAIN email AS ext.citext;
ALTER EXTENSION citext UPDATE TO '1.4';
ALTER EXTENSION citext UPDATE;
ALTER EXTENSION pgcrypto SET SCHEMA ext;
ALTER SCHEMA ext RENAME TO moved;
COMMENT ON EXTENSION citext IS 'mine';
INSERT INTO t (v) SELECT g FROM generate_series(1, 20) g;
SELECT v, nil.* FROM t, nil WHERE moved.digest(v, 'sha1') = moved.digest('7', 'sha1');
SELECT extname, extnamespace::regnamespace, extrelocatable, extversion, obj_description(oid, 'pg_extension') FROM pg_extension WHERE extname <> 'dbos';
SELECT * FROM pg_available_extensions WHERE installed_version IS NOT NULL;
SELECT * FROM pg_available_extension_versions WHERE name IN ('citext', 'pg_trgm', 'pgcrypto', 'plpgsql', 'uuid-ossp');
SELECT column_name, column_default, udt_schema, udt_name FROM information_schema.columns WHERE table_name = 't';
SELECT pg_get_indexdef('hashed'::regclass), 'moved.citext[]'::regtype, pg_type_is_visible('moved.citext'::regtype);
DROP EXTENSION "uuid-ossp";
DROP EXTENSION pgcrypto;
DROP EXTENSION citext RESTRICT;
DROP EXTENSION pg_trgm;
DROP SCHEMA moved;
DROP EXTENSION pgcrypto, pg_trgm CASCADE;
DROP SCHEMA moved CASCADE;
SELECT column_name, column_default FROM information_schema.columns WHERE table_name = 't';
SELECT to_regclass('hashed'), to_regclass('nil'), to_regclass('near'), to_regproc('takes'), to_regtype('email');
SELECT extname FROM pg_extension WHERE extname <> 'dbos';
