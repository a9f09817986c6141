//! Settings, search paths and temporary tables behave on one connection as on PostgreSQL.

use crate::utility::Servers;

#[test]
fn settings_follow_their_transaction() {
    Servers::start().results(
        "SELECT current_setting('app.who', true), current_setting('server_version_num')::int / 10000
         SELECT current_setting('app.who')
         SELECT set_config('nonsense', 'x', false)
         SELECT set_config('server_version', '1', false)
         SELECT set_config('statement_timeout', 'soon', false)
         SELECT set_config(NULL, 'x', false)
         SELECT set_config('App.User', 'ann', false), current_setting('app.who')
         SELECT set_config('statement_timeout', '90000', false); SHOW statement_timeout
         SELECT * FROM set_config('app.who', 'bob', true); SHOW app.who
         SHOW app.who
         SELECT set_config('app.who', 'cy', false); SELECT 1 / 0
         SELECT current_setting('app.who'); SET app.who = 'dan'; SELECT current_setting('app.who')
         BEGIN; SELECT set_config('application_name', 'one', false)
         SAVEPOINT s; SELECT set_config('application_name', 'two', false), set_config('a.b', 'c', false)
         ROLLBACK TO s; SHOW application_name; SHOW a.b
         COMMIT; SHOW application_name
         RESET ALL; SELECT current_setting('app.who'), current_setting('application_name')
         CREATE FUNCTION own() RETURNS text LANGUAGE sql SET app.who = 'inner' AS 'SELECT current_setting(''app.who'')'
         CREATE FUNCTION undone() RETURNS text LANGUAGE plpgsql AS $$ BEGIN PERFORM set_config('a.kept', 'yes', false); BEGIN PERFORM set_config('a.kept', 'no', false); RAISE 'x'; EXCEPTION WHEN others THEN RETURN own(); END; END $$
         SELECT undone(), current_setting('app.who'), current_setting('a.kept')
         SHOW a.kept
         BEGIN ISOLATION LEVEL REPEATABLE READ READ ONLY; SELECT current_setting('transaction_isolation'), current_setting('transaction_read_only')
         ROLLBACK
         BEGIN; SELECT set_config('a.id', txid_current()::text, false) IS NULL
         SELECT current_setting('a.id')::bigint = txid_current(); COMMIT
         SELECT current_setting('a.id')::bigint < txid_current()
         SET check_function_bodies = false; SET xmloption = content; SET row_security = off; SET default_tablespace = ''
         SET work_mem = '64MB'; SHOW work_mem; SET SESSION AUTHORIZATION DEFAULT; RESET ROLE
         CREATE FUNCTION early() RETURNS int LANGUAGE sql AS 'SELECT k FROM later'",
    );
}

#[test]
fn a_read_only_session_refuses_writes() {
    Servers::start().results(
        "CREATE TABLE t (k int PRIMARY KEY); CREATE SEQUENCE s
         SET SESSION CHARACTERISTICS AS TRANSACTION READ ONLY
         SHOW transaction_read_only; SELECT count(*) FROM t
         INSERT INTO t VALUES (1)
         SELECT nextval('s')
         CREATE TABLE u (k int)
         DO $$ BEGIN DELETE FROM t; INSERT INTO t VALUES (1); END $$
         BEGIN; UPDATE t SET k = 2
         ROLLBACK
         BEGIN READ WRITE; INSERT INTO t VALUES (1); COMMIT
         BEGIN; SET transaction_read_only = off; INSERT INTO t VALUES (2); COMMIT
         SET default_transaction_read_only = off
         DELETE FROM t",
    );
}

#[test]
fn names_resolve_along_the_search_path() {
    let mut both = Servers::start();
    both.results(
        "CREATE SCHEMA a; CREATE SCHEMA \"B b\"; CREATE TABLE t (who text DEFAULT 'public')
         CREATE TABLE a.t (who text DEFAULT 'a'); INSERT INTO t DEFAULT VALUES; INSERT INTO a.t DEFAULT VALUES
         CREATE FUNCTION callers() RETURNS text LANGUAGE sql AS 'SELECT who FROM t'
         CREATE FUNCTION own() RETURNS text LANGUAGE sql SET search_path = a AS 'SELECT who || current_schema() FROM t'
         PREPARE p AS SELECT who FROM t; EXECUTE p; SELECT callers(), own()
         SET search_path = nowhere, 'B b', A, public; SHOW search_path; SELECT current_schemas(true)
         EXECUTE p; SELECT callers()
         CREATE SEQUENCE s; CREATE FUNCTION f() RETURNS int LANGUAGE sql AS 'SELECT 7'
         CREATE TABLE u (k serial, n int DEFAULT f() CHECK (n = f()), m bigint DEFAULT nextval('s'))
         CREATE VIEW v AS SELECT who, f() FROM t
         SELECT pg_catalog.set_config('search_path', '', false); SELECT current_schema()
         SELECT * FROM t
         CREATE TABLE w (k int)
         INSERT INTO \"B b\".u DEFAULT VALUES RETURNING n; SELECT * FROM \"B b\".v
         ALTER SCHEMA \"B b\" RENAME TO b; ALTER FUNCTION b.f() RENAME TO g
         INSERT INTO b.u DEFAULT VALUES RETURNING n; SELECT * FROM b.v; SELECT nextval('b.s') > 0
         BEGIN; SET LOCAL search_path = a; SELECT who FROM t; COMMIT; SHOW search_path
         RESET search_path; ALTER FUNCTION own SET search_path = public; SELECT own()
         DO $$ BEGIN PERFORM set_config('search_path', 'a', true); INSERT INTO t VALUES ('do'); END $$
         SELECT count(*) FROM a.t
         DROP SCHEMA a
         DROP SCHEMA a, b CASCADE
         SELECT * FROM a.t",
    );
}

#[test]
fn temporary_tables_hide_others_and_end_as_declared() {
    Servers::start().results(
        "CREATE TABLE t (k int); INSERT INTO t VALUES (1); PREPARE p AS SELECT k FROM t
         CREATE TEMP TABLE t (k int); INSERT INTO t VALUES (2); SELECT * FROM t, public.t u, pg_temp.t v
         EXECUTE p
         CREATE VIEW v AS SELECT * FROM t
         RESET ALL; SELECT * FROM v
         BEGIN; DISCARD TEMP; SELECT * FROM t; ROLLBACK; SELECT * FROM t
         DISCARD ALL
         SELECT * FROM t
         SELECT * FROM v
         BEGIN; CREATE TEMP TABLE gone (k int); ROLLBACK
         SELECT * FROM gone
         CREATE TEMP TABLE emptied (k int) ON COMMIT DELETE ROWS
         BEGIN; CREATE TEMP TABLE dropped (k int) ON COMMIT DROP; INSERT INTO emptied VALUES (1)
         SELECT * FROM emptied; SELECT * FROM dropped; COMMIT
         SELECT * FROM emptied
         SELECT * FROM dropped
         INSERT INTO emptied VALUES (2)
         SELECT * FROM emptied
         DISCARD TEMP
         CREATE FUNCTION work() RETURNS bigint LANGUAGE plpgsql AS $$ BEGIN CREATE TEMP TABLE w (k int) ON COMMIT DROP; INSERT INTO w VALUES (1), (2); RETURN (SELECT sum(k) FROM w); END $$
         SELECT work()
         SELECT work()
         CREATE TEMP TABLE public.wrong (k int)",
    );
}
