//! Transactional DDL on a cluster: visibility on all nodes, writers beside it, and crashes.

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};

use kernel_db::node::Durability;
use tokio_postgres::Client;

use crate::cluster::{Cluster, eventually, query, state};
use crate::schema::until;

#[tokio::test(flavor = "multi_thread", worker_threads = 1)]
async fn committed_ddl_is_visible_on_every_node_and_spares_unrelated_transactions() {
    let cluster = Cluster::steady(3, 4, 3, Durability::Memory);
    let (one, two) = (cluster.connect(1).await, cluster.connect(2).await);
    let open = cluster.connect(3).await;
    cluster.ready(&one).await;
    query(&one, "CREATE TABLE other (k int PRIMARY KEY)").await;
    query(&open, "BEGIN; INSERT INTO other SELECT count(*) FROM other").await;
    for n in 0..8 {
        query(&one, "BEGIN").await;
        query(&one, &format!("CREATE TABLE t{n} (k int PRIMARY KEY)")).await;
        // Parse and Describe use the private catalogue.
        let insert = format!("INSERT INTO t{n} VALUES ($1), ($1 + 1)");
        assert_eq!(one.execute(&insert, &[&n]).await.unwrap(), 2);
        assert_eq!(state(&two, &format!("TABLE t{n}")).await, "42P01");
        query(&one, "COMMIT").await;
        let listed = format!("SELECT count(*) FROM pg_class WHERE relname = 't{n}'");
        assert_eq!(query(&two, &listed).await, "1");
        assert_eq!(
            query(&two, &format!("SELECT count(*) FROM t{n}")).await,
            "2"
        );
    }
    query(
        &open,
        "INSERT INTO other SELECT count(*) FROM other; COMMIT",
    )
    .await;
    let select = two.prepare("SELECT * FROM t0").await.unwrap();
    query(&one, "TRUNCATE t0; INSERT INTO t0 VALUES (7)").await;
    assert_eq!(two.query(&select, &[]).await.unwrap().len(), 1);
    query(&one, "DROP TABLE t0; CREATE TABLE t0 (k text)").await;
    let changed = two.query(&select, &[]).await.unwrap_err();
    assert_eq!(changed.code().unwrap().code(), "0A000");
}

#[derive(Default)]
struct Load {
    stop: AtomicBool,
    sent: AtomicU64,
    committed: AtomicU64,
    failed: AtomicU64,
}

/// Inserts pairs of rows, in single-partition or in explicit transactions.
async fn write(client: Client, is_explicit: bool, load: Arc<Load>) {
    while !load.stop.load(Ordering::SeqCst) {
        let k = 8 * load.sent.fetch_add(1, Ordering::SeqCst);
        let row = |k: u64| format!("INSERT INTO t (k, v) VALUES ({k}, {k});");
        let sql = match is_explicit {
            true => format!(
                "BEGIN ISOLATION LEVEL READ COMMITTED; {}{}COMMIT",
                row(k + 1),
                row(k + 2)
            ),
            false => row(k) + &row(k + 4),
        };
        let counter = match client.batch_execute(&sql).await {
            Ok(()) => &load.committed,
            Err(error) => {
                eprintln!("{sql}: {error:?}");
                let _ = client.batch_execute("ROLLBACK").await;
                &load.failed
            }
        };
        counter.fetch_add(1, Ordering::SeqCst);
    }
}

/// Reads all columns, whose number and types change: alone, and in an explicit transaction.
async fn read(client: Client, load: Arc<Load>) {
    let select = "SELECT * FROM t WHERE k = 0";
    while !load.stop.load(Ordering::SeqCst) {
        for sql in [
            select,
            "BEGIN ISOLATION LEVEL READ COMMITTED",
            select,
            "COMMIT",
        ] {
            query(&client, sql).await;
        }
    }
}

/// Moves the table from generation `n` to the next: a rewrite, an index, and a row that says so.
fn migration(n: u64) -> String {
    let (next, kind) = (n + 1, ["bigint", "int"][n as usize % 2]);
    format!(
        "BEGIN ISOLATION LEVEL READ COMMITTED;
         ALTER TABLE t ALTER v TYPE {kind}, ADD COLUMN c{next} int NOT NULL DEFAULT {next};
         DROP INDEX by_v{n}; CREATE INDEX by_v{next} ON t (v);
         UPDATE generation SET n = {next}; COMMIT"
    )
}

/// Checks that the table is wholly of one generation, and returns that.
async fn check(client: &Client, load: &Load) -> u64 {
    let n = eventually(client, "SELECT n FROM generation", |n| !n.is_empty()).await;
    let indexes = "SELECT string_agg(relname, ' ') FROM pg_class WHERE relname LIKE 'by_v%'";
    let least = 2 * load.committed.load(Ordering::SeqCst);
    let counts = format!(
        "SELECT (SELECT count(*) FROM t WHERE v >= 0) - count(*) || ' ' || (count(*) >= {least})
         FROM t WHERE v + 0 = k AND c{n} = {n}"
    );
    assert_eq!(
        eventually(client, &counts, |found| !found.is_empty()).await,
        "0 true"
    );
    assert_eq!(query(client, indexes).await, format!("by_v{n}"));
    n.parse().unwrap()
}

async fn start_load(cluster: &Cluster, node: u64) -> Arc<Load> {
    let client = cluster.connect(node).await;
    cluster.ready(&client).await;
    let schema = "CREATE TABLE t (k int PRIMARY KEY, v int, c0 int DEFAULT 0);
        CREATE INDEX by_v0 ON t (v);
        CREATE TABLE generation (k int PRIMARY KEY, n int); INSERT INTO generation VALUES (0, 0)";
    query(&client, schema).await;
    let load = Arc::new(Load::default());
    for is_explicit in [false, true] {
        tokio::spawn(write(
            cluster.connect(node).await,
            is_explicit,
            Arc::clone(&load),
        ));
    }
    load
}

async fn more_commits(load: &Load) {
    until(&load.committed, load.committed.load(Ordering::SeqCst) + 10).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 1)]
async fn read_committed_clients_do_not_fail_beside_alter_table() {
    let cluster = Cluster::steady(3, 4, 3, Durability::Memory);
    let load = start_load(&cluster, 1).await;
    let client = cluster.connect(2).await;
    let reader = tokio::spawn(read(cluster.connect(3).await, Arc::clone(&load)));
    for n in 0..6 {
        more_commits(&load).await;
        query(&client, &migration(n)).await;
    }
    more_commits(&load).await;
    load.stop.store(true, Ordering::SeqCst);
    reader.await.unwrap();
    assert_eq!(check(&client, &load).await, 6);
    assert_eq!(load.failed.load(Ordering::SeqCst), 0);
}

/// Kills the migration's gateway, which also leads groups, at a later point in each round.
async fn crash_during_migrations(rounds: u64) {
    let mut cluster = Cluster::start(3, 4, 3, Durability::Memory);
    let load = start_load(&cluster, 3).await;
    let observer = cluster.connect(3).await;
    for round in 0..rounds {
        more_commits(&load).await;
        let (victim, before) = (1 + round % 2, check(&observer, &load).await);
        let client = cluster.connect(victim).await;
        let sql = migration(before);
        let (statements, commit) = sql.rsplit_once(';').unwrap();
        let is_open = client.batch_execute(statements).await.is_ok();
        let pause = std::time::Duration::from_micros(round * 1500 % 20_000);
        let (committed, ()) = tokio::join!(client.batch_execute(commit), async {
            tokio::time::sleep(pause).await;
            cluster.kill(victim);
        });
        more_commits(&load).await;
        let after = check(&observer, &load).await;
        let least = before + u64::from(is_open && committed.is_ok());
        assert!((least..=before + 1).contains(&after), "round {round}");
        cluster.spawn(victim);
    }
    load.stop.store(true, Ordering::SeqCst);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 1)]
async fn a_crash_during_alter_table_leaves_the_old_or_the_new_table() {
    crash_during_migrations(2).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 1)]
#[ignore = "long: make test-long"]
async fn long_crashes_during_alter_table() {
    crash_during_migrations(10).await;
}
