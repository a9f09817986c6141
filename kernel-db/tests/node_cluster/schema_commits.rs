//! A schema change commits only in the groups that it concerns.

use std::time::Instant;

use kernel_db::node::{Durability, NodeConfig, recover};
use tokio_postgres::Client;

use crate::cluster::{Cluster, eventually, query, stamp, state};
use crate::numbers::scrape;

const PARTITIONS: u32 = 4;
/// The pause between two entries with which a coordinator deletes its finished decisions.
const FORGET_PAUSE_MS: u128 = 100;

/// The client is in a new database, which has a home. The last value is the metrics port of node 1.
async fn start(nodes: usize, partitions: u32, replicas: u32) -> (Cluster, Client, u16) {
    let port = crate::ports::free(nodes as u16);
    let cluster = Cluster::prepare_steady(nodes, partitions, replicas, Durability::Fsync)
        .configured(|config| config.metrics_port = port + config.node_id as u16 - 1)
        .started();
    let admin = cluster.connect(1).await;
    cluster.ready(&admin).await;
    query(&admin, "CREATE DATABASE app").await;
    let client = connect(&cluster, 1).await;
    (cluster, client, port)
}

async fn connect(cluster: &Cluster, node: u64) -> Client {
    testkit::sql::connect(&format!("postgres://dbos@{}/app", cluster.address(node))).await
}

/// The sum over all groups, as the node with this metrics port knows them.
fn log_entries(port: u16) -> u128 {
    let mut metrics = scrape(port);
    metrics.retain(|name, _| name.contains("commit_index"));
    assert!(metrics.len() > 1, "{metrics:?}");
    metrics.values().map(|index| *index as u128).sum()
}

/// Runs the statements 100 times, with the round's number for `#`. The entries that only the
/// passing time causes do not count.
async fn entries_of_100(client: &Client, port: u16, statements: &[&str]) -> u128 {
    let began = Instant::now();
    let before = log_entries(port);
    for round in 0..100 {
        for statement in statements {
            query(client, &statement.replace('#', &round.to_string())).await;
        }
    }
    let entries = log_entries(port) - before;
    println!("{entries} entries in {:?}: {statements:?}", began.elapsed());
    entries.saturating_sub(began.elapsed().as_millis() / FORGET_PAUSE_MS)
}

/// The number of partitions whose version row `change` writes.
async fn partitions_of(client: &Client, change: &str) -> usize {
    let before = versions(client).await;
    query(client, change).await;
    let after = versions(client).await;
    before
        .iter()
        .zip(after)
        .filter(|(old, new)| *old != new)
        .count()
}

async fn versions(client: &Client) -> Vec<String> {
    // Its snapshot waits until every leader has applied the changes so far.
    stamp(client).await;
    let sql = "SELECT string_agg(schema_version::text, ' ' ORDER BY partition_id)
               FROM dbos.partitions HAVING count(schema_version) = count(*)";
    let versions = eventually(client, sql, |versions| !versions.is_empty()).await;
    versions.split(' ').map(str::to_owned).collect()
}

#[tokio::test(flavor = "multi_thread", worker_threads = 1)]
async fn migrations_and_temporary_tables_take_few_log_entries() {
    let (_cluster, client, port) = start(3, PARTITIONS, 3).await;
    let migration = [
        "CREATE TABLE model_# (id serial PRIMARY KEY, name text NOT NULL)",
        "ALTER TABLE model_# ADD COLUMN status int",
        "CREATE INDEX ON model_# (name)",
        "ALTER TABLE model_# ALTER COLUMN status SET DEFAULT 0",
    ];
    assert!(entries_of_100(&client, port, &migration).await <= 1100);

    query(&client, "CREATE TABLE applied (version int PRIMARY KEY)").await;
    let [a, b, c, d] = migration.map(|statement| statement.replace("model", "entity"));
    let record = "INSERT INTO applied VALUES (#)";
    let explicit = ["BEGIN", &a, &b, &c, &d, record, "COMMIT"];
    assert!(entries_of_100(&client, port, &explicit).await <= 410);

    // Each of these statements takes one entry. With two-phase commit it would take three.
    let comment = ["COMMENT ON COLUMN model_#.name IS 'its name'"];
    assert!(entries_of_100(&client, port, &comment).await <= 130);

    let temporary = [
        "CREATE TEMPORARY TABLE scratch (id serial PRIMARY KEY, note text)",
        "DROP TABLE scratch",
    ];
    assert!(entries_of_100(&client, port, &temporary).await <= 250);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 1)]
async fn a_change_reaches_the_partitions_whose_plans_it_can_outdate() {
    let (_cluster, client, _) = start(1, PARTITIONS, 1).await;
    let all = PARTITIONS as usize;
    for (change, partitions) in [
        ("CREATE TABLE t (k serial PRIMARY KEY, v int)", 0),
        ("CREATE TABLE wide (k int) WITH (dbos.layout = spread)", 0),
        ("CREATE SCHEMA other", 0),
        ("CREATE VIEW shown AS SELECT k FROM t", 0),
        ("CREATE FUNCTION f(int) RETURNS int RETURN 1", 0),
        ("COMMENT ON TABLE wide IS 'spread'", 0),
        ("ALTER TABLE t ADD w int", 1),
        ("CREATE INDEX by_v ON t (v)", 1),
        ("CREATE INDEX CONCURRENTLY by_w ON t (w)", 1),
        ("CREATE TABLE child (k serial, parent int REFERENCES t)", 1),
        ("TRUNCATE child", 1),
        ("DROP TABLE child", 1),
        ("ALTER TABLE wide ADD v int", all),
        (
            "COMMENT ON TABLE wide IS NULL; ALTER TABLE wide DROP v",
            all,
        ),
        ("ALTER SEQUENCE t_k_seq INCREMENT 2", all),
        (
            "CREATE OR REPLACE FUNCTION f(int) RETURNS int RETURN 2",
            all,
        ),
        ("CREATE ROLE ann", all),
        // Each of these names may hide another.
        ("CREATE TABLE other.t (k int)", all),
        ("CREATE FUNCTION f(int8) RETURNS int RETURN 3", all),
        ("CREATE TABLE pg_class (k int)", all),
        ("ALTER TABLE other.t RENAME TO wide", all),
        ("CREATE TEMPORARY TABLE wide (k serial)", 0),
        ("DROP TABLE pg_temp.wide", 0),
    ] {
        assert_eq!(partitions_of(&client, change).await, partitions, "{change}");
    }
    // A spread table stores rows of this one.
    let stores = "CREATE TABLE pair (a int); ALTER TABLE wide ADD stored pair";
    query(&client, stores).await;
    let rename = "ALTER TABLE pair RENAME a TO b";
    assert_eq!(partitions_of(&client, rename).await, all);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 1)]
async fn every_node_sees_a_new_object_with_the_response() {
    let (cluster, client, _) = start(3, PARTITIONS, 3).await;
    let setup = "CREATE TABLE t (k int PRIMARY KEY); INSERT INTO t VALUES (1);
        CREATE FUNCTION counted() RETURNS int8 LANGUAGE plpgsql AS
            'BEGIN RETURN (SELECT count(*) FROM late); END'";
    query(&client, setup).await;
    let others = [connect(&cluster, 2).await, connect(&cluster, 3).await];
    let call = "SELECT counted() FROM t WHERE k = 1";
    for other in &others {
        assert_eq!(state(other, call).await, "42P01");
    }
    query(&client, "CREATE TABLE late (k int)").await;
    for other in &others {
        assert_eq!(query(other, call).await, "0");
    }
    query(&client, "COMMENT ON TABLE t IS 'new'").await;
    let described = "SELECT obj_description('t'::regclass) FROM t WHERE k = 1";
    for other in &others {
        assert_eq!(query(other, described).await, "new");
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 1)]
async fn the_partitions_get_the_version_if_a_node_does_not_confirm_it() {
    let (cluster, client, _) = start(3, 1, 3).await;
    assert_eq!(partitions_of(&client, "CREATE TABLE a (k int)").await, 0);
    let before = versions(&client).await;
    cluster.signal(3, "STOP");
    query(&client, "CREATE TABLE b (k int)").await;
    cluster.signal(3, "CONT");
    assert_ne!(versions(&client).await, before);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 1)]
async fn a_change_in_the_home_waits_for_writers_and_a_comment_does_not() {
    let (cluster, client, _) = start(1, PARTITIONS, 1).await;
    // The second database has another home than the first partition.
    query(&client, "CREATE DATABASE second").await;
    let url = format!("postgres://dbos@{}/second", cluster.address(1));
    let changer = testkit::sql::connect(&url).await;
    let writer = testkit::sql::connect(&url).await;
    query(&changer, "CREATE TABLE t (k int PRIMARY KEY)").await;
    query(&writer, "BEGIN; INSERT INTO t VALUES (1)").await;
    query(&changer, "COMMENT ON TABLE t IS 'in use'").await;
    query(&changer, "SET lock_timeout = 50").await;
    for change in ["ALTER TABLE t ADD v int", "CREATE INDEX ON t (k)"] {
        assert_eq!(state(&changer, change).await, "55P03", "{change}");
    }
    query(&writer, "COMMIT").await;

    // Each of these statements also locks a row of a spread table, mostly in another partition.
    let spread = "CREATE TABLE wide (k int PRIMARY KEY) WITH (dbos.layout = spread);
                  CREATE TABLE keyless (k int)";
    query(&changer, spread).await;
    for k in 0..8 {
        let both = format!(
            "BEGIN; WITH w AS (INSERT INTO wide VALUES ({k}) RETURNING k)
             INSERT INTO keyless SELECT k FROM w"
        );
        query(&writer, &both).await;
        assert_eq!(state(&changer, "TRUNCATE keyless").await, "55P03");
        query(&writer, "COMMIT").await;
    }
    query(&writer, "BEGIN; LOCK TABLE t IN ACCESS SHARE MODE").await;
    assert_eq!(state(&changer, "DROP TABLE t").await, "55P03");
}

/// The stream checks the version rows of both the first partition and the home.
#[tokio::test(flavor = "multi_thread", worker_threads = 1)]
async fn a_transaction_streams_a_join_of_both_layouts() {
    let (_cluster, client, _) = start(2, PARTITIONS, 1).await;
    let setup = "CREATE TABLE t AS SELECT repeat('x', 1000) AS v FROM generate_series(1, 100);
        CREATE TABLE wide (k int PRIMARY KEY) WITH (dbos.layout = spread);
        INSERT INTO wide SELECT generate_series(1, 50)";
    query(&client, setup).await;
    query(&client, "ALTER TABLE t ADD w int").await;
    query(&client, "BEGIN").await;
    let rows = client.query("SELECT * FROM t, wide", &[]).await.unwrap();
    assert_eq!(rows.len(), 5000);
}

/// Only one of the nodes has a replica of the system group.
#[tokio::test(flavor = "multi_thread", worker_threads = 1)]
async fn the_past_has_the_tables_that_no_partition_has_heard_of() {
    let (cluster, client, _) = start(2, 2, 1).await;
    let before = stamp(&client).await;
    query(&client, "CREATE TABLE t (k int PRIMARY KEY)").await;
    query(&client, "INSERT INTO t VALUES (1)").await;
    let between = stamp(&client).await;
    query(&client, "INSERT INTO t VALUES (2)").await;
    let read = |at: &str| format!("SELECT count(*) FROM t AS OF SYSTEM TIME {at}");
    for change in ["SELECT 1", "CREATE TABLE u (k int)"] {
        query(&client, change).await;
        for node in [1, 2] {
            let reader = connect(&cluster, node).await;
            assert_eq!(query(&reader, &read(&between)).await, "1");
            assert_eq!(state(&reader, &read(&before)).await, "0A000");
        }
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 1)]
async fn a_recovery_skips_the_ids_that_lost_tables_may_have() {
    let (mut cluster, client, port) = start(3, 1, 3).await;
    let oid = async |client: &Client, table: &str| -> u64 {
        query(client, &format!("CREATE TABLE {table} (k int)")).await;
        let oid = query(client, &format!("SELECT '{table}'::regclass::oid")).await;
        oid.parse().unwrap()
    };
    let old = oid(&client, "old").await;
    testkit::wait_until("the survivor has all entries", || {
        let others = log_entries(port + 1).max(log_entries(port + 2));
        log_entries(port) >= others
    });
    for node in 1..=3 {
        cluster.kill(node);
    }
    let survivor = NodeConfig::load(&cluster.configs().path(1)).unwrap();
    let output = cluster.dir().join("recovered");
    let scratch = cluster.dir().join("scratch");
    recover::build(std::slice::from_ref(&survivor), &scratch, &output).unwrap();
    std::fs::remove_dir_all(&survivor.data_dir).unwrap();
    std::fs::rename(&output, &survivor.data_dir).unwrap();
    cluster.spawn(1);
    let client = connect(&cluster, 1).await;
    cluster.ready(&client).await;
    assert!(oid(&client, "new").await > old + 60_000);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 1)]
async fn logins_share_the_load_of_a_large_change() {
    const LOGINS: usize = 40;
    const PAGES: usize = 12;
    let (cluster, client, port) = start(3, 1, 3).await;
    cluster.signal(3, "STOP");
    let function = |n| format!("CREATE FUNCTION f{n}() RETURNS int LANGUAGE sql AS 'SELECT 1';");
    let functions = String::from_iter((0..128 * PAGES).map(function));
    client.batch_execute(&functions).await.unwrap();
    let requests = || scrape(port)["dbos_requests_total"] as usize;
    let before = requests();
    let logins = futures::future::join_all((0..LOGINS).map(|_| cluster.connect(3)));
    let resume = async {
        tokio::time::sleep(std::time::Duration::from_millis(200)).await;
        cluster.signal(3, "CONT");
    };
    tokio::join!(logins, resume);
    let used = requests() - before;
    assert!((LOGINS..LOGINS * PAGES / 2).contains(&used), "{used}");
}
