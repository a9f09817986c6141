//! Roles, privileges and row-level security behave as on PostgreSQL.
//!
//! The scripts change their role, so they need a connection. Roles belong to a cluster, so each
//! script has roles of its own.

use crate::server::Server;
use crate::{Pair, script};

#[test]
fn access_scripts_end_as_on_postgresql() {
    let mut pair = Pair::new(Server::start(4)).with_variant("in a home", Server::start_in_home(4));
    for script in script::all("access") {
        pair.run_all(&script.name, &script.statements);
        pair.run(&script.name, "DISCARD ALL", None);
    }
    pair.finish(if std::env::var("SCRIPT").is_ok() {
        0
    } else {
        400
    });
}

const SETUP: &str = "
CREATE ROLE owner;
CREATE ROLE heir IN ROLE owner;
CREATE ROLE no_heir NOINHERIT IN ROLE owner;
CREATE ROLE stranger;
CREATE ROLE visitor;
CREATE ROLE reader;
CREATE ROLE writer;
CREATE ROLE delegate;
CREATE ROLE bypass BYPASSRLS IN ROLE reader, writer;
CREATE ROLE all_reader IN ROLE pg_read_all_data;
CREATE ROLE all_writer IN ROLE pg_write_all_data;
CREATE ROLE landlord;
CREATE ROLE manager CREATEROLE;
CREATE SCHEMA s AUTHORIZATION landlord;
GRANT USAGE, CREATE ON SCHEMA s TO owner, delegate;
GRANT USAGE ON SCHEMA s TO visitor, reader, writer;
SET ROLE owner;
CREATE TABLE s.plain (k int PRIMARY KEY, who text);
CREATE TABLE s.guarded (k int PRIMARY KEY, who text);
CREATE TABLE s.forced (k int PRIMARY KEY, who text);
INSERT INTO s.plain VALUES (1, 'reader'), (2, 'writer'), (3, 'delegate'), (4, 'owner');
INSERT INTO s.guarded SELECT * FROM s.plain;
INSERT INTO s.forced SELECT * FROM s.plain;
ALTER TABLE s.guarded ENABLE ROW LEVEL SECURITY;
ALTER TABLE s.forced ENABLE ROW LEVEL SECURITY, FORCE ROW LEVEL SECURITY;
CREATE POLICY own ON s.guarded USING (who = current_user);
CREATE POLICY own ON s.forced USING (who = current_user);
CREATE VIEW s.shown AS SELECT k, who FROM s.guarded WHERE k < 100;
CREATE SEQUENCE s.counter;
CREATE TYPE s.mood AS ENUM ('calm');
CREATE FUNCTION s.invoker() RETURNS int8 LANGUAGE sql AS 'SELECT count(*) FROM s.guarded';
CREATE FUNCTION s.definer() RETURNS int8 LANGUAGE sql SECURITY DEFINER
    AS 'SELECT count(*) FROM s.guarded';
CREATE FUNCTION s.closed() RETURNS int LANGUAGE sql AS 'SELECT 1';
CREATE FUNCTION s.fire() RETURNS trigger LANGUAGE plpgsql AS 'BEGIN RETURN NEW; END';
REVOKE EXECUTE ON FUNCTION s.closed FROM PUBLIC;
REVOKE USAGE ON TYPE s.mood FROM PUBLIC;
GRANT SELECT ON ALL TABLES IN SCHEMA s TO reader, stranger;
GRANT SELECT ON SEQUENCE s.counter TO reader;
GRANT INSERT, UPDATE, DELETE ON ALL TABLES IN SCHEMA s TO writer;
GRANT USAGE ON SEQUENCE s.counter TO writer;
GRANT ALL ON ALL TABLES IN SCHEMA s TO delegate WITH GRANT OPTION;
GRANT ALL ON ALL SEQUENCES IN SCHEMA s TO delegate;
GRANT ALL ON ALL FUNCTIONS IN SCHEMA s TO delegate;
GRANT ALL ON TYPE s.mood TO delegate;
RESET ROLE;
";

const ROLES: &str = "owner heir no_heir stranger visitor reader writer delegate bypass all_reader \
    all_writer landlord manager";

/// `@` stands for the relation.
const ON_RELATIONS: &str = "SELECT * FROM @
    SELECT count(*) FROM @
    SELECT k FROM @ FOR UPDATE
    INSERT INTO @ VALUES (9, current_user)
    INSERT INTO @ VALUES (9, 'other')
    INSERT INTO @ VALUES (9, current_user) RETURNING k
    UPDATE @ SET who = current_user
    UPDATE @ SET who = 'other'
    UPDATE @ SET who = who WHERE k > 0
    DELETE FROM @
    DELETE FROM @ WHERE k > 0
    DELETE FROM @ RETURNING k
    LOCK TABLE @ IN ACCESS SHARE MODE
    GRANT SELECT ON @ TO visitor
    ALTER TABLE @ OWNER TO heir";

const ON_TABLES: &str = "TRUNCATE @
    INSERT INTO @ VALUES (1, current_user) ON CONFLICT DO NOTHING
    INSERT INTO @ VALUES (3, current_user) ON CONFLICT (k) DO UPDATE SET who = excluded.who
    LOCK TABLE @
    ALTER TABLE @ ADD COLUMN extra int
    ALTER TABLE @ DISABLE ROW LEVEL SECURITY
    CREATE INDEX ON @ (who)
    CREATE POLICY open ON @ USING (true)
    CREATE TRIGGER fire BEFORE INSERT ON @ FOR EACH ROW EXECUTE FUNCTION s.fire()
    CREATE TABLE s.child (k int PRIMARY KEY REFERENCES @)
    CREATE TEMP TABLE twin (LIKE @)
    COMMENT ON TABLE @ IS 'x'
    DROP TABLE @ CASCADE";

const OTHERS: &str = "SELECT nextval('s.counter') > 0
    SELECT nextval(('s.' || 'counter')::regclass) > 0
    SELECT setval('s.counter', 5)
    SELECT log_cnt * 0 AS zero FROM s.counter
    ALTER SEQUENCE s.counter INCREMENT 2
    DROP SEQUENCE s.counter
    SELECT s.invoker()
    SELECT s.definer()
    SELECT s.closed()
    CREATE OR REPLACE FUNCTION s.closed() RETURNS int LANGUAGE sql AS 'SELECT 2'
    ALTER FUNCTION s.closed SET search_path = s
    DROP FUNCTION s.closed
    CREATE OR REPLACE VIEW s.shown AS SELECT k, who FROM s.plain
    DROP VIEW s.shown
    CREATE TEMP TABLE moods (m s.mood)
    ALTER TYPE s.mood ADD VALUE 'tense'
    DROP TYPE s.mood
    CREATE TABLE s.new (k int)
    CREATE TABLE public.new (k int)
    CREATE TEMP TABLE new (k int)
    CREATE SCHEMA new
    ALTER SCHEMA s RENAME TO other
    DROP SCHEMA s CASCADE
    DO 'BEGIN PERFORM 1; END'
    CREATE ROLE new
    CREATE ROLE new SUPERUSER
    ALTER ROLE visitor CREATEDB
    ALTER ROLE CURRENT_USER PASSWORD 'secret'
    ALTER ROLE CURRENT_USER BYPASSRLS
    GRANT reader TO visitor
    DROP ROLE all_reader
    SET ROLE owner";

/// Each role tries each action on each object, in a transaction that is rolled back.
#[test]
fn the_permission_table_equals_postgresqls() {
    let mut pair = Pair::new(Server::start(2));
    pair.run_all("setup", &script::split(SETUP));
    let on = |actions: &'static str, names: &'static [&str]| {
        names.iter().map(move |name| actions.replace('@', name))
    };
    let tables = &["s.plain", "s.guarded", "s.forced"];
    let actions = on(
        ON_RELATIONS,
        &["s.plain", "s.guarded", "s.forced", "s.shown"],
    );
    let actions = actions.chain(on(ON_TABLES, tables)).chain([OTHERS.into()]);
    let actions: Vec<String> = actions.collect();
    for role in ROLES.split(' ') {
        pair.run(role, &format!("SET SESSION AUTHORIZATION {role}"), None);
        for action in actions.iter().flat_map(|list| list.lines()) {
            for sql in ["BEGIN", action.trim(), "ROLLBACK"] {
                pair.run(role, sql, None);
            }
        }
    }
    pair.finish(5_000);
}
