-- The options of CREATE FUNCTION in pg_proc and pg_get_functiondef.
CREATE FUNCTION f_immutable(int) RETURNS int LANGUAGE sql IMMUTABLE AS 'SELECT 1';
CREATE FUNCTION f_plain(int) RETURNS int LANGUAGE sql VOLATILE PARALLEL UNSAFE SECURITY INVOKER AS 'SELECT 1';
CREATE FUNCTION f_all(int) RETURNS int LANGUAGE sql COST 5 STABLE STRICT PARALLEL SAFE SECURITY DEFINER SET search_path = public, pg_catalog AS 'SELECT 1';
CREATE FUNCTION f_set() RETURNS SETOF int AS 'SELECT 1' LANGUAGE sql PARALLEL RESTRICTED COST 0.5 ROWS 7;
SELECT proname, provolatile, proparallel, prosecdef, proisstrict, procost, prorows FROM pg_proc WHERE proname IN ('f_immutable', 'f_plain', 'f_all', 'f_set');
SELECT replace(pg_get_functiondef(oid), chr(10), '|') FROM pg_proc WHERE proname IN ('f_immutable', 'f_plain', 'f_all', 'f_set');
CREATE OR REPLACE FUNCTION f_immutable(int) RETURNS int LANGUAGE sql STABLE AS 'SELECT 1';
SELECT provolatile FROM pg_proc WHERE proname = 'f_immutable';
CREATE FUNCTION f_bad() RETURNS int LANGUAGE sql COST 0 AS 'SELECT 1';
CREATE FUNCTION f_bad() RETURNS int LANGUAGE sql ROWS 5 AS 'SELECT 1';
-- The names of the connection's user.
SELECT current_user = session_user, user = current_role, current_role = current_user;
SELECT current_role IS NULL, rolcanlogin FROM pg_roles WHERE rolname = current_user;
-- pgjdbc's query for getTableName, isNullable and isAutoIncrement. It has the table's oid from RowDescription.
CREATE TABLE t (id serial PRIMARY KEY, name text NOT NULL, note varchar(9));
SELECT a.attnum, a.attname, c.relname, n.nspname, a.attnotnull OR (t.typtype = 'd' AND t.typnotnull),
    a.attidentity != '' OR pg_catalog.pg_get_expr(d.adbin, d.adrelid) LIKE '%nextval(%'
FROM pg_catalog.pg_class c JOIN pg_catalog.pg_namespace n ON (c.relnamespace = n.oid)
JOIN pg_catalog.pg_attribute a ON (c.oid = a.attrelid) JOIN pg_catalog.pg_type t ON (a.atttypid = t.oid)
LEFT JOIN pg_catalog.pg_attrdef d ON (d.adrelid = a.attrelid AND d.adnum = a.attnum)
JOIN (SELECT 't'::regclass::oid AS oid, 1 AS attnum UNION ALL SELECT 't'::regclass::oid, 2 UNION ALL SELECT 't'::regclass::oid, 3) vals
ON (c.oid = vals.oid AND a.attnum = vals.attnum);
