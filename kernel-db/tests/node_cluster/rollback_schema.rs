//! Rollbacks across schema changes, and of chosen tables.

use std::time::Duration;

use kernel_db::node::Durability;
use kernel_db::node::admin::{RollbackProgress, RollbackStage};
use tokio_postgres::Client;

use crate::cluster::{Cluster, eventually, query, stamp, state};
use crate::databases::connect;
use crate::rollback::{begin, has_ended, roll_back_tables, until};

const SHOP: &str = "
    CREATE TYPE mood AS ENUM ('low', 'high');
    CREATE TABLE customer (id serial PRIMARY KEY, name text UNIQUE, mood mood);
    CREATE TABLE sale (id int PRIMARY KEY, customer int REFERENCES customer, amount int);
    CREATE INDEX by_amount ON sale (amount);
    CREATE TABLE log (line text);
    CREATE TABLE price (k int PRIMARY KEY, v int, note text);
    CREATE VIEW total AS SELECT sum(amount) AS amount FROM sale;
    CREATE FUNCTION fee() RETURNS int LANGUAGE sql AS 'SELECT 1';
    INSERT INTO customer (name, mood) SELECT 'c' || g, 'low' FROM generate_series(1, 20) g;
    INSERT INTO sale SELECT g, g % 20 + 1, g FROM generate_series(1, 100) g;
    INSERT INTO log VALUES ('a'), ('b');
    INSERT INTO price SELECT g, g, 'n' FROM generate_series(1, 9) g";

const SCHEMA: &str =
    "SELECT string_agg(c.relname || '.' || coalesce(a.attname || ':' || a.atttypid, ''),
        ' ' ORDER BY c.relname, a.attnum)
    FROM pg_class c LEFT JOIN pg_attribute a ON a.attrelid = c.oid AND a.attnum > 0
    WHERE c.relnamespace = 'public'::regnamespace";

async fn shop() -> (Cluster, Client) {
    let cluster = Cluster::steady(3, 2, 3, Durability::Memory);
    let client = cluster.connect(1).await;
    cluster.ready(&client).await;
    run(&client, SHOP).await;
    (cluster, client)
}

/// Runs each statement as a transaction of its own.
async fn run(client: &Client, script: &str) {
    for statement in script.split(';') {
        query(client, statement).await;
    }
}

async fn picture(client: &Client) -> Vec<String> {
    let mut seen = Vec::new();
    for sql in [
        SCHEMA,
        "SELECT string_agg(id || name || mood::text, ' ' ORDER BY id) FROM customer",
        "SELECT id FROM customer WHERE name = 'c7'",
        "SELECT string_agg(id::text, ' ' ORDER BY id) FROM sale WHERE amount BETWEEN 5 AND 9",
        "SELECT string_agg(line, ' ' ORDER BY line) FROM log",
        "SELECT string_agg(k || ':' || v || note, ' ' ORDER BY k) FROM price",
        "SELECT amount + fee() FROM total",
    ] {
        seen.push(query(client, sql).await);
    }
    seen
}

/// A rollback that must succeed. Returns the time that undoes it.
async fn back(cluster: &Cluster, to: &str, tables: &[&str]) -> String {
    let ended = roll_back_tables(cluster, 2, to, tables).await;
    assert_eq!(ended.failure, None, "{}", cluster.logs());
    ended.before.unwrap().to_string()
}

/// The code, the message and the hint of a rollback that must fail.
async fn refusal(cluster: &Cluster, to: &str, tables: &[&str]) -> String {
    let ended = roll_back_tables(cluster, 1, to, tables).await;
    let failure = ended.failure.expect("it succeeded");
    let hint = failure.hint.unwrap_or_default();
    format!("{} {}: {hint}", failure.sqlstate, failure.message)
}

#[tokio::test(flavor = "multi_thread", worker_threads = 1)]
async fn dropped_truncated_and_rewritten_objects_come_back_and_go_again() {
    let (cluster, client) = shop().await;
    let (to, first) = (stamp(&client).await, picture(&client).await);
    let damage = "UPDATE sale SET amount = 7 WHERE id > 90; DROP INDEX by_amount;
        DELETE FROM sale WHERE id = 6; CREATE INDEX later ON sale (id, amount);
        INSERT INTO customer (name) VALUES ('late'); DROP TABLE customer CASCADE; DROP TYPE mood;
        CREATE TABLE customer (other text PRIMARY KEY); INSERT INTO customer VALUES ('x');
        ALTER TABLE price DROP COLUMN note; UPDATE price SET v = 0;
        ALTER TABLE price ALTER COLUMN v TYPE text; DROP VIEW total;
        CREATE OR REPLACE FUNCTION fee() RETURNS int LANGUAGE sql AS 'SELECT 1000'";
    run(&client, damage).await;
    // More often than a table lists its earlier contents.
    for _ in 0..18 {
        run(&client, "TRUNCATE log; INSERT INTO log VALUES ('z')").await;
    }
    let (between, damaged) = (stamp(&client).await, query(&client, SCHEMA).await);

    let before = back(&cluster, &to, &[]).await;
    assert_eq!(picture(&cluster.connect(3).await).await, first);
    let past = format!("SELECT * FROM log AS OF SYSTEM TIME {between}");
    assert_eq!(state(&client, &past).await, "0A000");
    let insert = "INSERT INTO customer (name) VALUES ('new') RETURNING id";
    assert_eq!(query(&client, insert).await, "22");
    for (sql, code) in [
        ("INSERT INTO customer (name) VALUES ('c3')", "23505"),
        ("DELETE FROM customer WHERE id = 3", "23503"),
        ("INSERT INTO sale VALUES (0, 99, 0)", "23503"),
    ] {
        assert_eq!(state(&client, sql).await, code, "{sql}");
    }

    back(&cluster, &before, &[]).await;
    assert_eq!(query(&client, SCHEMA).await, damaged);
    let rows = "SELECT other || line || v || fee() FROM customer, log, price WHERE k = 1";
    assert_eq!(query(&client, rows).await, "xz01000");
    back(&cluster, &to, &[]).await;
    assert_eq!(picture(&client).await, first);
    run(
        &client,
        "INSERT INTO log VALUES ('c'); CREATE INDEX ON sale (customer, amount)",
    )
    .await;
    assert_eq!(query(&client, "SELECT count(*) FROM log").await, "3");
}

#[tokio::test(flavor = "multi_thread", worker_threads = 1)]
async fn roles_temporary_tables_and_capture_stay_as_they_are() {
    let (cluster, client) = shop().await;
    let roles = "CREATE ROLE gone LOGIN CREATEDB PASSWORD 'p'; ALTER TABLE log OWNER TO gone;
        CREATE ROLE task LOGIN; CREATE ROLE barred LOGIN; CREATE TEMP TABLE early (k int)";
    run(&client, roles).await;
    let to = stamp(&client).await;
    let later = "DROP TABLE log, early; DROP ROLE gone, task; ALTER ROLE barred NOLOGIN;
        CREATE ROLE fresh LOGIN; GRANT SELECT ON price TO fresh;
        ALTER TABLE price SET (dbos.provenance = 'writes'); DELETE FROM price WHERE k = 1;
        CREATE TEMP TABLE kept (k int); INSERT INTO kept VALUES (5);
        CREATE TABLE young (k int); CREATE TEMP VIEW broken AS SELECT * FROM young";
    run(&client, later).await;
    let audited = "SELECT count(*) FROM dbos_audit WHERE detail LIKE '%fresh%'";
    let count = eventually(&client, audited, |count| count != "0").await;
    back(&cluster, &to, &[]).await;
    assert_eq!(query(&client, audited).await, count);
    let roles =
        "SELECT string_agg(rolname || ':' || (rolcanlogin OR rolcreatedb), ' ' ORDER BY rolname)
        FROM pg_roles WHERE rolname IN ('gone', 'task', 'barred', 'fresh')";
    for (sql, expected) in [
        (roles, "barred:false fresh:true gone:false"),
        (
            "SELECT tableowner FROM pg_tables WHERE tablename = 'log'",
            "gone",
        ),
        (
            "SELECT has_table_privilege('fresh', 'price', 'SELECT')",
            "f",
        ),
        ("SELECT level FROM dbos.provenance_tables", "writes"),
        ("SELECT kind FROM dbos.provenance_events", "delete"),
        ("SELECT k FROM kept", "5"),
        (
            "SELECT count(*) FROM pg_class WHERE relname IN ('early', 'broken', 'young')",
            "0",
        ),
    ] {
        assert_eq!(query(&client, sql).await, expected, "{sql}");
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 1)]
async fn chosen_tables_go_back_alone_unless_that_breaks_another_object() {
    let (cluster, client) = shop().await;
    let (to, first) = (stamp(&client).await, picture(&client).await);
    let damage = "DROP TABLE log; UPDATE price SET v = -1; DELETE FROM sale WHERE id > 50;
        INSERT INTO customer (name, mood) VALUES ('new', 'high'); CREATE TABLE young (k int)";
    run(&client, damage).await;
    let sizes = "SELECT (SELECT count(*) FROM sale) || ' ' || (SELECT count(*) FROM customer)
        || ' ' || (SELECT sum(v) FROM price) || ' ' || (SELECT count(*) FROM young)";
    // The parent of `sale` has only gained a row.
    let before = back(&cluster, &to, &["LOG", "public.sale"]).await;
    assert_eq!(query(&client, sizes).await, "100 21 -9 0");
    assert_eq!(query(&client, "SELECT count(*) FROM log").await, "2");
    back(&cluster, &before, &["log", "sale"]).await;
    assert_eq!(query(&client, sizes).await, "50 21 -9 0");
    assert_eq!(state(&client, "SELECT * FROM log").await, "42P01");

    let more = "DELETE FROM sale WHERE customer = 1; DELETE FROM customer WHERE id = 1;
        ALTER TABLE price ADD COLUMN extra int; CREATE VIEW extras AS SELECT extra FROM price;
        CREATE VIEW log AS SELECT 1 AS one";
    run(&client, more).await;
    let unchanged = query(&client, sizes).await;
    for (table, code, text) in [
        ("sale", "2BP01", "add --table public.customer"),
        ("customer", "2BP01", "add --table public.sale"),
        ("price", "2BP01", "view public.extras"),
        ("log", "42P07", "view public.log"),
        ("nothing", "42P01", "did not exist"),
        ("a..b", "42602", "SCHEMA.TABLE"),
    ] {
        let told = refusal(&cluster, &to, &[table]).await;
        assert!(told.starts_with(code) && told.contains(text), "{told}");
    }
    assert_eq!(query(&client, sizes).await, unchanged);

    run(&client, "DROP VIEW log, extras; DROP TABLE sale CASCADE").await;
    back(
        &cluster,
        &to,
        &["customer", "dbos.public.log", "price", "young"],
    )
    .await;
    // A row that was deleted and restored counts as changed, so `sale` needs its parent.
    back(&cluster, &to, &["sale", "customer"]).await;
    let restored = stamp(&client).await;
    query(&client, "DROP TABLE sale").await;
    back(&cluster, &restored, &["sale"]).await;
    query(
        &client,
        "CREATE VIEW total AS SELECT sum(amount) AS amount FROM sale",
    )
    .await;
    assert_eq!(picture(&client).await, first);
    let delete = "DELETE FROM customer WHERE id = 3";
    assert_eq!(state(&client, delete).await, "23503");
    run(&client, "DROP TABLE sale, customer CASCADE; DROP TYPE mood").await;
    let told = refusal(&cluster, &to, &["customer"]).await;
    assert!(told.contains("needs type public.mood"), "{told}");
}

// I12: the definitions and the rows come back together or not at all.
#[tokio::test(flavor = "multi_thread", worker_threads = 1)]
async fn a_node_that_dies_leaves_no_half_of_a_rollback_across_a_schema_change() {
    let mut cluster = Cluster::start(3, 3, 3, Durability::Memory);
    let client = cluster.connect(1).await;
    cluster.ready(&client).await;
    let tables = "CREATE TABLE t (k int PRIMARY KEY, v int); CREATE TABLE u (k int PRIMARY KEY);
        INSERT INTO t SELECT g, 1 FROM generate_series(1, 3000) g; INSERT INTO u VALUES (1)";
    run(&client, tables).await;
    let to = stamp(&client).await;
    // Node 3 runs the rollback. It dies before the decision and after it, and then another does.
    let stages = [RollbackStage::Staging, RollbackStage::Settling];
    for (victim, stage) in [(3, stages[0]), (3, stages[1]), (2, stages[0])] {
        run(&client, "UPDATE t SET v = 2; DROP TABLE u").await;
        begin(&cluster, 3, &to).await.unwrap();
        let reached = |p: &RollbackProgress| p.stage as u8 >= stage as u8;
        let seen = until(&cluster, 3, reached).await;
        cluster.kill(victim);
        if victim != 3 {
            until(&cluster, 3, has_ended).await;
        }
        let values = "SELECT min(v) || ' ' || max(v) FROM t";
        let values = eventually(&client, values, |_| true).await;
        if values == "2 2" {
            assert_eq!(seen.before, None);
            assert_eq!(state(&client, "SELECT * FROM u").await, "42P01");
            let ended = roll_back_tables(&cluster, 1, &to, &[]).await;
            assert_eq!(ended.failure, None, "{}", cluster.logs());
        }
        let both = "SELECT sum(v) || ' ' || (SELECT count(*) FROM u) FROM t";
        eventually(&client, both, |both| both == "3000 1").await;
        cluster.spawn(victim);
        let restarted = cluster.connect(victim).await;
        cluster.ready(&restarted).await;
        assert_eq!(query(&restarted, both).await, "3000 1");
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 1)]
#[ignore = "long: make test-long"]
async fn long_restored_rows_outlive_the_time_of_their_purge() {
    const WINDOW_S: u64 = 30;
    let cluster = Cluster::prepare_steady(2, 2, 1, Durability::Memory)
        .configured(|config| config.history_window_s = WINDOW_S)
        .started();
    let client = cluster.connect(1).await;
    cluster.ready(&client).await;
    run(&client, &format!("{SHOP}; CREATE DATABASE other")).await;
    let other = connect(&cluster, 1, "other").await.unwrap();
    query(&other, "CREATE TABLE t AS SELECT 7 AS k").await;
    let (to, first) = (stamp(&client).await, picture(&client).await);
    let damage = "DROP INDEX by_amount; TRUNCATE log; DROP TABLE log, customer CASCADE;
        ALTER TABLE price ALTER COLUMN v TYPE text;
        DROP DATABASE other WITH (FORCE); CREATE DATABASE other";
    run(&client, damage).await;
    let before = back(&cluster, &to, &[]).await;
    back(&cluster, &before, &[]).await;
    back(&cluster, &to, &[]).await;

    // Garbage is due 65 seconds after the window, and the leader looks for it every two.
    tokio::time::sleep(Duration::from_secs(WINDOW_S + 75)).await;
    assert_eq!(picture(&client).await, first);
    let insert = "INSERT INTO customer (name) VALUES ('new') RETURNING id";
    assert_eq!(query(&client, insert).await, "21");
    let other = connect(&cluster, 2, "other").await.unwrap();
    assert_eq!(query(&other, "SELECT k FROM t").await, "7");
}
