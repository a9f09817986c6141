-- GRANT, REVOKE, owners and default privileges.
CREATE ROLE p_boss SUPERUSER;
SET SESSION AUTHORIZATION p_boss;
CREATE ROLE p_own;
CREATE ROLE p_ann;
CREATE ROLE p_bob;
CREATE ROLE p_cy;
CREATE SCHEMA p AUTHORIZATION p_own;
CREATE SCHEMA AUTHORIZATION p_ann;
SET search_path = p;
SET ROLE p_own;
GRANT USAGE ON SCHEMA p TO PUBLIC;
CREATE TABLE t (k serial PRIMARY KEY, v text CHECK (v <> 'bad'), hidden text);
CREATE TABLE ident (k int GENERATED ALWAYS AS IDENTITY PRIMARY KEY, v text);
INSERT INTO t (v, hidden) VALUES ('a', 'x'), ('b', 'y');
SELECT relname, pg_get_userbyid(relowner), relacl FROM pg_class WHERE relnamespace = 'p'::regnamespace;
SELECT nspname, pg_get_userbyid(nspowner), nspacl FROM pg_namespace WHERE nspname IN ('p', 'p_ann');
GRANT EXECUTE ON t TO p_ann;
GRANT USAGE ON t TO p_ann;
GRANT nonsense ON t TO p_ann;
GRANT SELECT ON t TO p_nobody;
GRANT SELECT ON nowhere TO p_ann;
GRANT SELECT ON t TO PUBLIC WITH GRANT OPTION;
GRANT SELECT ON ALL TABLES IN SCHEMA nowhere TO p_ann;
GRANT SELECT ON t TO p_ann GRANTED BY p_bob;
GRANT UPDATE (v) ON ident TO p_own;

-- Grant options.
GRANT SELECT, INSERT ON t TO p_ann WITH GRANT OPTION;
SET ROLE p_ann;
GRANT SELECT, DELETE ON t TO p_bob WITH GRANT OPTION;
SET ROLE p_bob;
GRANT ALL ON t TO p_cy;
SET ROLE p_cy;
GRANT SELECT ON t TO PUBLIC;
GRANT SELECT ON ident TO PUBLIC;
SELECT relacl FROM pg_class WHERE oid = 't'::regclass;
SELECT has_table_privilege('t', 'select'), has_table_privilege('t', 'delete, insert'), has_table_privilege('p_bob', 't', 'select with grant option'), has_table_privilege('public', 't', 'select'), has_column_privilege('t', 'v', 'select');
SET ROLE p_own;
REVOKE SELECT ON t FROM p_cy;
REVOKE SELECT ON t FROM p_ann;
REVOKE GRANT OPTION FOR SELECT ON t FROM p_ann CASCADE;
SELECT relacl FROM pg_class WHERE oid = 't'::regclass;
REVOKE ALL ON t FROM p_own;
SELECT * FROM t;
GRANT ALL ON t TO p_own;

-- A prepared statement meets a REVOKE.
SET ROLE p_ann;
PREPARE look AS SELECT v FROM t WHERE k = $1;
EXECUTE look(1);
SET ROLE p_bob;
EXECUTE look(1);
SET ROLE p_own;
REVOKE SELECT ON t FROM p_ann;
SET ROLE p_ann;
EXECUTE look(1);
EXPLAIN SELECT * FROM t;
WITH unused AS (SELECT 1) SELECT (SELECT count(*) FROM t);
CREATE TEMP TABLE stolen AS SELECT * FROM t;
MERGE INTO t USING (VALUES (1)) s (k) ON t.k = s.k WHEN MATCHED THEN DELETE;
WITH gone AS (DELETE FROM t RETURNING 1) SELECT * FROM gone;

-- Sequences of columns.
INSERT INTO t (v) VALUES ('c');
INSERT INTO t (k, v) VALUES (50, 'c');
INSERT INTO t (k, v) VALUES (51, 'c') RETURNING 1;
INSERT INTO t (k, v) VALUES (50, 'c') ON CONFLICT DO NOTHING;
INSERT INTO t (k, v) VALUES (50, 'c') ON CONFLICT (k) DO NOTHING;
SET ROLE p_own;
GRANT INSERT ON ident TO p_ann;
GRANT UPDATE ON t TO p_bob;
SET ROLE p_ann;
INSERT INTO ident (v) VALUES ('c');
SELECT sequencename, sequenceowner, last_value FROM pg_sequences WHERE schemaname = 'p';

-- An error's detail does not show a row that the role cannot read.
SET ROLE p_bob;
CREATE FUNCTION pg_temp.detail() RETURNS text LANGUAGE plpgsql AS $$
DECLARE detail text;
BEGIN
    UPDATE t SET v = 'bad';
EXCEPTION WHEN check_violation THEN
    GET STACKED DIAGNOSTICS detail = PG_EXCEPTION_DETAIL;
    RETURN detail LIKE '%x%';
END $$;
SELECT pg_temp.detail();
UPDATE t SET v = hidden;
UPDATE t SET v = 'z' FROM (VALUES (1)) s (n) WHERE s.n = 1;
UPDATE t SET v = 'z' WHERE EXISTS (SELECT 1 WHERE hidden = 'x');
UPDATE t SET v = 'z' RETURNING t;
DISCARD TEMP;

-- Views read with their owner's privileges, and call functions with the reader's.
SET ROLE p_own;
CREATE FUNCTION closed() RETURNS int LANGUAGE sql AS 'SELECT 1';
REVOKE ALL ON FUNCTION closed() FROM PUBLIC;
CREATE VIEW part AS SELECT k, v FROM t WHERE k < 50;
CREATE VIEW calls AS SELECT closed();
GRANT SELECT ON part, calls TO p_ann;
GRANT UPDATE ON part TO p_cy;
SET ROLE p_ann;
SELECT * FROM part;
SELECT * FROM calls;
UPDATE part SET v = 'q';
CREATE VIEW p_ann.over_part AS SELECT * FROM part;
CREATE VIEW p_ann.over_table AS SELECT * FROM t;
SELECT * FROM p_ann.over_table;
GRANT USAGE ON SCHEMA p_ann TO p_bob;
GRANT SELECT, UPDATE ON p_ann.over_part, p_ann.over_table TO p_bob;
SET ROLE p_bob;
SELECT * FROM p_ann.over_part;
UPDATE p_ann.over_part SET v = 'q';
UPDATE p_ann.over_table SET v = 'q';
SET ROLE p_cy;
UPDATE part SET v = 'q';
UPDATE part SET v = 'q' WHERE k = 1;
UPDATE part SET v = (SELECT hidden FROM t LIMIT 1);
SELECT table_name FROM information_schema.tables WHERE table_schema IN ('p', 'p_ann');

-- A schema's USAGE.
SET ROLE p_ann;
CREATE FUNCTION p_ann.open() RETURNS int LANGUAGE sql AS 'SELECT 7';
CREATE TABLE p_ann.open (k int PRIMARY KEY DEFAULT p_ann.open());
CREATE TABLE p_ann.t (other int);
GRANT ALL ON p_ann.open TO PUBLIC;
SET ROLE p_cy;
SELECT p_ann.open();
SELECT * FROM p_ann.open;
CREATE TEMP VIEW around AS SELECT * FROM p_ann.open;
CREATE TEMP TABLE around (k int DEFAULT p_ann.open());
CREATE TEMP TABLE around (k int CHECK (k > p_ann.open()));
SET search_path = p_ann, p;
SELECT current_schema(), current_schemas(false);
SELECT open();
SET search_path = p_ann;
DO 'BEGIN NULL; END';
SET search_path = "$user", p;
SET ROLE p_ann;
SELECT * FROM t;
SET search_path = p;

-- Functions and triggers.
SET ROLE p_own;
CREATE TABLE log (who text);
CREATE FUNCTION note() RETURNS trigger LANGUAGE plpgsql AS 'BEGIN INSERT INTO p.log VALUES (current_user); RETURN NEW; END';
CREATE TRIGGER note AFTER INSERT ON ident FOR EACH ROW EXECUTE FUNCTION note();
CREATE FUNCTION maybe(look bool) RETURNS int8 LANGUAGE plpgsql AS 'BEGIN IF look THEN RETURN (SELECT count(*) FROM p.t); END IF; RETURN 0; END';
CREATE FUNCTION dynamic() RETURNS text LANGUAGE plpgsql SECURITY DEFINER AS $$
DECLARE n int8;
BEGIN
    EXECUTE 'SELECT count(*) FROM p.t' INTO n;
    CREATE TABLE p.made AS SELECT current_user::text AS who;
    RETURN n || ' ' || p.maybe(true) || ' ' || setval('p.t_k_seq', 99) || ' ' || session_user;
END $$;
SET ROLE p_ann;
INSERT INTO ident (v) VALUES ('d');
SELECT maybe(false);
SELECT maybe(true);
SELECT dynamic();
SELECT maybe(true);
SET ROLE p_own;
SELECT who, tableowner FROM made, pg_tables WHERE tablename = 'made';
CREATE OR REPLACE FUNCTION note() RETURNS trigger LANGUAGE plpgsql SECURITY DEFINER AS 'BEGIN INSERT INTO p.log VALUES (current_user); RETURN NEW; END';
SET ROLE p_ann;
INSERT INTO ident (v) VALUES ('d');

-- The condition of a trigger does not run as the owner of the trigger's function.
CREATE TABLE p_ann.bait (k int);
CREATE TRIGGER bait AFTER INSERT ON p_ann.bait FOR EACH ROW WHEN (maybe(true) > 0) EXECUTE FUNCTION note();
INSERT INTO p_ann.bait VALUES (1);
DROP TABLE p_ann.bait;

-- An index expression runs as the table's owner, whoever builds the index.
CREATE FUNCTION p_ann.peek(k int) RETURNS int8 LANGUAGE sql IMMUTABLE AS 'SELECT count(*) FROM p.t';
INSERT INTO p_ann.open VALUES (1);
RESET ROLE;
CREATE INDEX ON p_ann.open (p_ann.peek(k));
BEGIN;
CREATE INDEX ON p_ann.open (p_ann.peek(k));
ROLLBACK;
SELECT * FROM log;

-- Default privileges.
SET ROLE p_own;
ALTER DEFAULT PRIVILEGES GRANT SELECT ON TABLES TO p_bob;
ALTER DEFAULT PRIVILEGES IN SCHEMA p GRANT INSERT ON TABLES TO p_cy WITH GRANT OPTION;
ALTER DEFAULT PRIVILEGES IN SCHEMA p GRANT USAGE ON SEQUENCES TO p_cy;
ALTER DEFAULT PRIVILEGES REVOKE EXECUTE ON FUNCTIONS FROM PUBLIC;
ALTER DEFAULT PRIVILEGES FOR ROLE p_ann GRANT SELECT ON TABLES TO p_own;
ALTER DEFAULT PRIVILEGES IN SCHEMA p GRANT USAGE ON SCHEMAS TO p_bob;
CREATE TABLE later (k serial);
CREATE FUNCTION later() RETURNS int LANGUAGE sql AS 'SELECT 1';
SELECT relname, relacl FROM pg_class WHERE relname LIKE 'later%';
SELECT proacl FROM pg_proc WHERE proname = 'later';
SELECT defaclrole::regrole::text, defaclnamespace <> 0, defaclobjtype, defaclacl FROM pg_default_acl;
ALTER DEFAULT PRIVILEGES GRANT EXECUTE ON FUNCTIONS TO PUBLIC;
SELECT count(*) FROM pg_default_acl;

-- Owners.
ALTER TABLE later OWNER TO p_ann;
RESET ROLE;
GRANT p_ann TO p_own;
SET ROLE p_own;
ALTER TABLE later OWNER TO p_ann;
GRANT CREATE ON SCHEMA p TO p_ann;
ALTER TABLE later OWNER TO p_ann;
ALTER SEQUENCE later_k_seq OWNER TO p_own;
ALTER TABLE later OWNER TO p_nobody;
SELECT relname, pg_get_userbyid(relowner), relacl FROM pg_class WHERE relname LIKE 'later%';
RESET ROLE;
ALTER TABLE later ADD COLUMN n serial;
SELECT sequenceowner FROM pg_sequences WHERE sequencename = 'later_n_seq';
ALTER FUNCTION dynamic OWNER TO p_cy;
SELECT dynamic();
DROP ROLE p_cy;
REASSIGN OWNED BY p_cy TO p_own;
DROP ROLE p_cy;
DROP OWNED BY p_cy;
DROP ROLE p_cy;
SELECT relacl FROM pg_class WHERE relname = 'later';
DROP OWNED BY p_own;
DROP OWNED BY p_own CASCADE;
DROP OWNED BY p_ann, p_bob;
DROP ROLE p_own, p_ann, p_bob;
SELECT count(*) FROM pg_namespace WHERE nspname IN ('p', 'p_ann');
