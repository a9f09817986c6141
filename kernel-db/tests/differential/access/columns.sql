-- Privileges on columns.
CREATE ROLE c_boss SUPERUSER;
SET SESSION AUTHORIZATION c_boss;
CREATE ROLE c_own;
CREATE ROLE c_ann;
CREATE ROLE c_bob;
CREATE ROLE c_cy;
CREATE ROLE c_heir IN ROLE c_ann;
CREATE SCHEMA c AUTHORIZATION c_own;
SET search_path = c;
SET ROLE c_own;
GRANT USAGE, CREATE ON SCHEMA c TO PUBLIC;
CREATE TABLE t (gone int, k int PRIMARY KEY, v text, s int DEFAULT 7, u int UNIQUE);
ALTER TABLE t DROP gone;
CREATE TABLE o (k int PRIMARY KEY, s int);
CREATE TABLE heap (v text, s int);
CREATE TABLE keyed (k int PRIMARY KEY, v text, n int);
CREATE VIEW w AS SELECT k, v AS name, s AS pay FROM t;
CREATE SEQUENCE counter;
CREATE VIEW lists AS SELECT attrelid::regclass::text AS relation, attname, attacl::text
    FROM pg_attribute JOIN pg_class c ON c.oid = attrelid
    WHERE relnamespace = 'c'::regnamespace AND attacl IS NOT NULL AND NOT attisdropped;
INSERT INTO t VALUES (1, 'a', 10, 100), (2, 'b', 20, 200);
INSERT INTO o VALUES (1, 10), (3, 30);
INSERT INTO heap VALUES ('a', 1);
INSERT INTO keyed VALUES (1, 'a', 0), (2, 'b', 0);
GRANT ALL ON o, lists TO PUBLIC;

-- The statement.
GRANT DELETE (v) ON t TO c_ann;
GRANT nonsense (v) ON t TO c_ann;
GRANT SELECT (nowhere) ON t TO c_ann;
GRANT SELECT (gone) ON t TO c_ann;
GRANT SELECT () ON t TO c_ann;
GRANT SELECT (v) ON t TO PUBLIC WITH GRANT OPTION;
GRANT SELECT (v) ON SEQUENCE counter TO c_ann;
GRANT USAGE (v) ON SCHEMA c TO c_ann;
GRANT c_bob (v) TO c_ann;
GRANT SELECT (v) ON ALL TABLES IN SCHEMA c TO c_ann;
ALTER DEFAULT PRIVILEGES GRANT SELECT (v) ON TABLES TO c_ann;
-- differs: a system column has no privileges of its own
REVOKE SELECT (ctid) ON t FROM c_ann;
GRANT SELECT (k, v), INSERT (k, v), UPDATE (v), REFERENCES (k), DELETE ON t TO c_ann;
GRANT ALL (v) ON heap TO c_ann;
GRANT SELECT (v, n), UPDATE (n), INSERT (k, v) ON keyed TO c_ann;
GRANT SELECT (k, name), UPDATE (name), INSERT (k, name) ON w TO c_bob;
TABLE lists;
SELECT relname, relacl FROM pg_class WHERE relname IN ('t', 'heap', 'w') AND relnamespace = 'c'::regnamespace;

-- Reads.
SET ROLE c_heir;
SELECT k, v FROM t;
SELECT s FROM t;
SET ROLE c_ann;
SELECT count(*) FROM t;
SELECT 1 FROM t;
SELECT * FROM t;
SELECT t.* FROM t;
SELECT t FROM t;
SELECT (t).k FROM t;
SELECT count(t.*) FROM t;
SELECT ROW(t.*) FROM t;
SELECT to_json(t) FROM t;
SELECT t.s FROM t;
SELECT c.t.s FROM t;
SELECT x.c FROM t x (a, b, c);
SELECT x.b FROM t x (a, b, c);
SELECT s FROM t x (s, k, v);
SELECT ctid FROM t;
SELECT t.tableoid > 0 FROM t;
SELECT k FROM t WHERE ctid = '(0,1)';
SELECT k FROM t WHERE s > 10;
SELECT k FROM t ORDER BY s;
SELECT k AS s FROM t ORDER BY s;
SELECT count(*) FROM t GROUP BY s;
SELECT k FROM t GROUP BY k HAVING max(s) > 0;
SELECT DISTINCT ON (s) k FROM t;
SELECT rank() OVER (ORDER BY s) FROM t;
SELECT count(*) FILTER (WHERE s > 0) FROM t;
SELECT k FROM (SELECT * FROM t) x;
SELECT k FROM o WHERE EXISTS (SELECT * FROM t);
SELECT k FROM o WHERE EXISTS (SELECT FROM t WHERE t.k = o.k);
SELECT (SELECT t.s) FROM t;
SELECT (SELECT u FROM o LIMIT 1) FROM t;
SELECT x FROM t, LATERAL (SELECT s AS x) l;
SELECT g FROM t, generate_series(1, s) g;
WITH x AS (SELECT s FROM t) SELECT 1 FROM x;
SELECT k FROM t UNION SELECT s FROM t;
TABLE t;
EXPLAIN SELECT s FROM t;
SELECT v FROM heap;
SELECT * FROM heap;
SELECT k FROM w;
CREATE TABLE twin AS SELECT s FROM t;
CREATE TABLE twin (LIKE t);
LOCK TABLE t IN ACCESS SHARE MODE;

-- Joins.
SELECT k, v, o.s FROM t JOIN o USING (k);
SELECT k, v FROM o FULL JOIN t USING (k);
SELECT o.* FROM o JOIN t USING (k);
SELECT * FROM o JOIN t USING (k);
SELECT 1 FROM t JOIN o USING (s);
SELECT 1 FROM o LEFT JOIN t USING (s);
SELECT 1 FROM o NATURAL JOIN t;
SELECT 1 FROM o JOIN t ON o.s = t.s;
SELECT j.* FROM o JOIN t USING (k) AS j;
SELECT j.k, j.v FROM (t JOIN o USING (k)) j;
SELECT j.u FROM (o JOIN t USING (k)) j;
SELECT j FROM (o JOIN t USING (k)) j;
SELECT j.* FROM (o JOIN t USING (k)) j;
SELECT c FROM (o JOIN t USING (k)) j (a, b, c, d);
SELECT d FROM (o JOIN t USING (k)) j (a, b, c, d);
SELECT t.v, p.s FROM o LEFT JOIN (o p JOIN t ON p.k = t.k) ON o.k = t.k;
SELECT t.s FROM o LEFT JOIN (o p JOIN t ON p.k = t.k) ON o.k = t.k;
SELECT t.ctid FROM o LEFT JOIN (o p JOIN t ON p.k = t.k) ON o.k = t.k;
SELECT u FROM o, o p RIGHT JOIN t ON p.k = t.k;

-- Writes.
INSERT INTO t (k, v) VALUES (3, 'c') RETURNING k, v;
INSERT INTO t VALUES (4, 'd');
INSERT INTO t SELECT 5;
INSERT INTO t VALUES (6, 'e', 1);
INSERT INTO t SELECT 6, 'e', 1;
INSERT INTO t (k, s) VALUES (6, DEFAULT);
INSERT INTO t (k) VALUES (6) RETURNING s;
INSERT INTO t (k) VALUES (6) RETURNING *;
INSERT INTO t (k) VALUES (6) RETURNING xmax = 0;
INSERT INTO t (k) VALUES (1);
INSERT INTO heap DEFAULT VALUES;
INSERT INTO t (k) VALUES (1) ON CONFLICT DO NOTHING;
INSERT INTO t (k) VALUES (1) ON CONFLICT (u) DO NOTHING;
INSERT INTO t (k) VALUES (1) ON CONFLICT (k) WHERE s > 0 DO NOTHING;
INSERT INTO t (k) VALUES (1) ON CONFLICT ON CONSTRAINT t_u_key DO NOTHING;
INSERT INTO t (k) VALUES (1) ON CONFLICT ON CONSTRAINT t_pkey DO NOTHING;
INSERT INTO keyed (k) VALUES (1) ON CONFLICT ON CONSTRAINT keyed_pkey DO NOTHING;
INSERT INTO t VALUES (1, 'x') ON CONFLICT (k) DO UPDATE SET v = t.v || excluded.v RETURNING v;
INSERT INTO t VALUES (1, 'x') ON CONFLICT (k) DO UPDATE SET s = 0;
INSERT INTO t VALUES (1, 'x') ON CONFLICT (k) DO UPDATE SET v = t.s;
INSERT INTO t VALUES (1, 'x') ON CONFLICT (k) DO UPDATE SET v = excluded.s;
INSERT INTO t VALUES (1, 'x') ON CONFLICT (k) DO UPDATE SET v = 'y' WHERE t.s > 0;
UPDATE t SET v = v || '!' WHERE k = 2 RETURNING k, v;
UPDATE t SET s = 0;
UPDATE t SET s = DEFAULT;
UPDATE t SET (v, s) = ('x', 0);
UPDATE t SET (v, s) = (SELECT 'x', 0);
UPDATE t SET v = s;
UPDATE t SET v = 'x' WHERE s = 10;
UPDATE t SET v = 'x' RETURNING s;
UPDATE t SET v = 'x' RETURNING t;
UPDATE t SET v = o.s FROM o WHERE o.k = t.k RETURNING o.*;
UPDATE o SET s = t.s FROM t WHERE o.k = t.k;
UPDATE o SET s = 0 FROM t WHERE o.k = t.k RETURNING *;
UPDATE heap SET v = 'z';
WITH x AS (UPDATE t SET s = 0 RETURNING k) SELECT * FROM x;
DELETE FROM t WHERE s = 7;
DELETE FROM t WHERE k = 5 RETURNING *;
DELETE FROM t WHERE k = 5 RETURNING k;
DELETE FROM o USING t WHERE o.s = t.s;
DELETE FROM heap;
TRUNCATE t;
SELECT k FROM t FOR UPDATE;
SELECT v FROM keyed FOR SHARE;
CREATE TABLE child (k int REFERENCES t);
CREATE TABLE other_child (u int REFERENCES t (u));
DROP TABLE child;

-- MERGE reads neither the target's key nor all of its source.
MERGE INTO keyed USING t ON keyed.v = left(t.v, 1) WHEN MATCHED THEN UPDATE SET n = n + t.k
    WHEN NOT MATCHED AND t.k = 4 THEN INSERT VALUES (t.k, t.v);
MERGE INTO keyed USING t x (a, b, c) ON keyed.v = x.b WHEN MATCHED THEN UPDATE SET n = a;
MERGE INTO keyed USING t x (a, b, c) ON keyed.v = x.b WHEN MATCHED THEN UPDATE SET n = c;
MERGE INTO keyed USING t ON keyed.k = t.k WHEN MATCHED THEN UPDATE SET n = 1;
MERGE INTO keyed USING t ON keyed.n = t.s WHEN MATCHED THEN UPDATE SET n = 1;
MERGE INTO keyed USING t ON keyed.v = t.v WHEN MATCHED AND t.s > 0 THEN UPDATE SET n = 1;
MERGE INTO keyed USING t ON keyed.v = t.v WHEN MATCHED THEN UPDATE SET n = length(t::text);
MERGE INTO keyed USING t ON keyed.v = t.v WHEN MATCHED THEN UPDATE SET n = keyed.k;
MERGE INTO keyed USING t ON keyed.v = t.v WHEN MATCHED THEN UPDATE SET v = 'x';
MERGE INTO keyed USING t ON keyed.v = t.v WHEN MATCHED THEN DELETE;
MERGE INTO keyed USING t ON keyed.v = t.v WHEN NOT MATCHED THEN INSERT (k) VALUES (t.s);
MERGE INTO keyed USING t ON keyed.v = t.v WHEN NOT MATCHED THEN INSERT (k, n) VALUES (t.k + 9, DEFAULT);
SELECT v, n FROM keyed;

-- Functions, and views of a role that has only columns.
CREATE FUNCTION names() RETURNS text LANGUAGE sql AS 'SELECT max(v) FROM c.t';
CREATE FUNCTION pay() RETURNS int LANGUAGE plpgsql AS 'BEGIN RETURN (SELECT max(s) FROM c.t); END';
CREATE FUNCTION lent() RETURNS text LANGUAGE plpgsql SECURITY DEFINER
    AS 'DECLARE r c.t; BEGIN SELECT * INTO r FROM c.t; RETURN r.v; END';
SELECT names();
SELECT pay();
CREATE VIEW shown AS SELECT k, v FROM t;
CREATE VIEW closed AS SELECT k, s FROM t;
GRANT ALL ON shown, closed TO c_cy;
SET ROLE c_own;
SELECT pay();
SELECT lent();
SET ROLE c_cy;
TABLE shown;
SELECT k FROM closed;
UPDATE shown SET v = 'cy' WHERE k = 4;
UPDATE shown SET k = 9 WHERE k = 4;
UPDATE closed SET s = 0;
SELECT count(*) FROM t;

-- The columns of a view.
SET ROLE c_bob;
SELECT k, name FROM w;
SELECT count(*) FROM w;
SELECT pay FROM w;
SELECT * FROM w;
SELECT w FROM w;
SELECT k FROM w WHERE pay > 0;
SELECT k FROM w FOR UPDATE;
INSERT INTO w VALUES (7, 'g') RETURNING name;
INSERT INTO w VALUES (8, 'h', 1);
INSERT INTO w (k) VALUES (8) RETURNING *;
UPDATE w SET name = name || '?' WHERE k = 7 RETURNING k, name;
UPDATE w SET pay = 0;
UPDATE w SET (name, pay) = ('x', 0);
UPDATE w SET name = pay;
UPDATE w SET name = 'x' WHERE EXISTS (SELECT FROM o WHERE o.s = pay);
UPDATE w SET name = 'x' RETURNING *;
UPDATE w SET name = 'x' FROM (SELECT 1 AS a, 2 AS a) x WHERE false RETURNING k;
-- differs: refused, because the star cannot be replaced by the view's columns
UPDATE w SET name = 'x' FROM (SELECT 1 AS a, 2 AS a) x WHERE k = 7 RETURNING *;
DELETE FROM w WHERE k = 7;
SET ROLE c_own;
CREATE FUNCTION skip() RETURNS trigger LANGUAGE plpgsql AS 'BEGIN RETURN NEW; END';
CREATE TRIGGER skip INSTEAD OF INSERT OR UPDATE ON w FOR EACH ROW EXECUTE FUNCTION skip();
SET ROLE c_bob;
INSERT INTO w VALUES (8, 'h') RETURNING name;
INSERT INTO w VALUES (8, 'h', 1);
UPDATE w SET name = 'x' WHERE k = 1 RETURNING name;
UPDATE w SET name = 'x' RETURNING pay;
UPDATE w SET pay = 0;

-- A policy reads its own table without a privilege, and others with one.
SET ROLE c_own;
ALTER TABLE t ENABLE ROW LEVEL SECURITY;
CREATE POLICY rich ON t USING (s > 10);
ALTER TABLE o ENABLE ROW LEVEL SECURITY;
CREATE POLICY matching ON o USING (s IN (SELECT s FROM t));
SET ROLE c_ann;
SELECT k FROM t;
UPDATE t SET v = 'rich' RETURNING k;
SELECT k FROM o;
SET ROLE c_own;
DROP POLICY rich ON t;
DROP POLICY matching ON o;
ALTER TABLE t DISABLE ROW LEVEL SECURITY;

-- What the catalogue shows.
SET ROLE c_ann;
SELECT has_column_privilege('t', 'v', 'update'), has_column_privilege('t', 's', 'select'), has_column_privilege('t', 3::int2, 'select'), has_column_privilege('t', 1::int2, 'select'), has_column_privilege('c_own', 't', 's', 'update with grant option'), has_column_privilege('c_bob', 'w', 'name', 'insert');
SELECT has_any_column_privilege('t', 'update'), has_any_column_privilege('t', 'update with grant option'), has_any_column_privilege('w', 'select'), has_table_privilege('t', 'select');
SELECT table_name FROM information_schema.tables WHERE table_schema = 'c';
SELECT table_name, column_name FROM information_schema.columns WHERE table_schema = 'c';
SELECT grantor, grantee, table_name, column_name, privilege_type, is_grantable FROM information_schema.column_privileges WHERE table_schema = 'c';
SELECT grantor, grantee, table_name, column_name, privilege_type, is_grantable FROM information_schema.role_column_grants WHERE table_schema = 'c';
SELECT grantor, grantee, table_name, privilege_type, is_grantable, with_hierarchy FROM information_schema.table_privileges WHERE table_schema = 'c';
SELECT grantor, grantee, table_name, privilege_type FROM information_schema.role_table_grants WHERE table_schema = 'c';

-- A REVOKE reaches a prepared statement and a compiled function.
PREPARE first_name AS SELECT v FROM t WHERE k = 1;
EXECUTE first_name;
SET ROLE c_own;
REVOKE SELECT (v) ON t FROM c_ann;
SET ROLE c_ann;
EXECUTE first_name;
SELECT names();
SELECT k FROM t;

-- Grant options.
GRANT SELECT (k) ON t TO c_cy;
GRANT SELECT (s) ON t TO c_cy;
SET ROLE c_own;
GRANT SELECT (k, s) ON t TO c_ann WITH GRANT OPTION;
GRANT UPDATE ON keyed TO c_ann WITH GRANT OPTION;
SET ROLE c_ann;
GRANT SELECT (k, s), UPDATE (s) ON t TO c_bob WITH GRANT OPTION;
GRANT UPDATE (v) ON keyed TO c_bob;
GRANT SELECT ON t TO c_bob;
SET ROLE c_bob;
GRANT ALL (s) ON t TO c_cy;
TABLE lists;
SET ROLE c_own;
REVOKE SELECT (s) ON t FROM c_ann;
REVOKE SELECT ON t FROM c_ann;
REVOKE GRANT OPTION FOR SELECT (s) ON t FROM c_ann CASCADE;
TABLE lists;

-- A REVOKE on the table reaches its columns, but not the other way round.
REVOKE SELECT, REFERENCES ON t FROM c_ann CASCADE;
GRANT SELECT ON t TO c_cy;
REVOKE SELECT (s) ON t FROM c_cy;
SELECT has_column_privilege('c_cy', 't', 's', 'select');
TABLE lists;

-- The privileges follow a column and an owner.
ALTER TABLE heap RENAME v TO renamed;
ALTER TABLE heap RENAME s TO v;
ALTER TABLE heap ALTER renamed TYPE varchar(9);
CREATE OR REPLACE VIEW w AS SELECT k, v AS name, s AS pay, u FROM t;
TABLE lists;
ALTER TABLE heap DROP renamed;
ALTER TABLE heap ADD renamed text;
SET ROLE c_ann;
SELECT count(*) FROM heap;
RESET ROLE;
ALTER TABLE t OWNER TO c_cy;
TABLE lists;
CREATE ROLE c_last;
GRANT SELECT (k) ON t, w TO c_last;
DROP ROLE c_last;
DROP OWNED BY c_last;
DROP ROLE c_last;
REVOKE ALL ON ALL TABLES IN SCHEMA c FROM c_bob;
TABLE lists;

-- A deferred check quotes no closed column.
CREATE TABLE late (k int PRIMARY KEY, v int, s text, UNIQUE (v, s) DEFERRABLE INITIALLY DEFERRED);
CREATE TABLE late_parent (v int, s text, PRIMARY KEY (v, s));
CREATE TABLE late_child (k int PRIMARY KEY, v int, s text, FOREIGN KEY (v, s) REFERENCES late_parent DEFERRABLE INITIALLY DEFERRED);
INSERT INTO late VALUES (1, 1, 'secret'), (2, 2, 'secret');
INSERT INTO late_parent VALUES (2, 'secret');
INSERT INTO late_child VALUES (2, 2, 'secret');
GRANT SELECT (k), UPDATE (v) ON late, late_child TO c_bob;
CREATE FUNCTION tells_secret(name text) RETURNS boolean LANGUAGE plpgsql AS $$ DECLARE detail text; BEGIN
    EXECUTE 'UPDATE ' || name || ' SET v = 1 WHERE k = 2'; SET CONSTRAINTS ALL IMMEDIATE; RETURN NULL;
    EXCEPTION WHEN integrity_constraint_violation THEN
    GET STACKED DIAGNOSTICS detail = PG_EXCEPTION_DETAIL; RETURN detail LIKE '%secret%'; END $$;
SELECT tells_secret('late'), tells_secret('late_child');
SET ROLE c_bob;
SELECT tells_secret('late'), tells_secret('late_child');
RESET ROLE;
