//! A cancel or a crash at any step of a large transaction leaves all of it or nothing, and no
//! staged row or lock (I12).

use std::path::{Path, PathBuf};
use std::time::Instant;

use kernel_db::node::Durability;
use kernel_db::partition::records::{prepared_key, staged_key};
use kernel_db::txn::messages::TxnId;
use tokio_postgres::{Client, NoTls};

use super::{LOAD, start};
use crate::cluster::{Cluster, PATIENCE, eventually, query};

const PARTITIONS: u32 = 3;
/// It changes every row, and its entries in both indexes.
const CHANGE: &str = "BEGIN; UPDATE small SET n = n + 1 WHERE k = 1;
                      UPDATE t SET v = v + 1, u = u - 1";
const COMMITS: &str = "SELECT n FROM small WHERE k = 1";
/// The runs of a test are interrupted after these shares of their log entries, in percent.
const STEPS: [u64; 4] = [0, 35, 70, 90];

#[derive(Clone, Copy, Debug)]
enum Fault {
    Cancel,
    Kill { node: u64 },
}

async fn number(client: &Client, sql: &str) -> u64 {
    let number = eventually(client, sql, |number| !number.is_empty()).await;
    number.parse().unwrap()
}

/// The sum over the partitions.
async fn log_entries(client: &Client) -> u64 {
    let sql = "SELECT sum(last) FROM (SELECT max(last_index) AS last FROM dbos.replicas
                                      WHERE partition_id >= 0 GROUP BY partition_id) logs";
    number(client, sql).await
}

/// Node 1 is the gateway, and node 2 leads partition 1. Node 3 is never killed.
async fn settled_client(cluster: &Cluster) -> Client {
    let client = cluster.connect(1).await;
    cluster.ready(&client).await;
    let preferred = "SELECT count(*) FROM dbos.partitions WHERE leader = partition_id + 1";
    eventually(&client, preferred, |count| count == "3").await;
    client
}

/// Runs `CHANGE`, and commits. Returns whether it has committed, if the client can know.
async fn change(client: Client) -> Option<bool> {
    // An election on a slow machine takes the locks away, which is one more way to end.
    if let Err(error) = client.batch_execute(CHANGE).await {
        println!("before the commit: {error:?}");
        return Some(false);
    }
    match client.batch_execute("COMMIT").await {
        Ok(()) => Some(true),
        Err(error) => {
            let code = error.code()?.code();
            (!code.starts_with("08") && code != "40003").then_some(false)
        }
    }
}

/// Checks that the table and its indexes have the same whole commits, and returns their number.
async fn whole_commits(client: &Client) -> u64 {
    // The locks end only when the transaction has ended in every partition.
    let lock_all = "SELECT count(*) FROM (SELECT k FROM t FOR UPDATE) locked";
    assert_eq!(number(client, lock_all).await, 10_000);
    let commits = number(client, &format!("{COMMITS} FOR UPDATE")).await;
    let v = commits + 1;
    for (sql, expected) in [
        (format!("SELECT count(*) FROM t WHERE v + 0 = {v}"), 10_000),
        (format!("SELECT count(*) FROM t WHERE v = {v}"), 10_000),
        (
            "SELECT count(*) FROM t WHERE v BETWEEN 0 AND 100".into(),
            10_000,
        ),
        (format!("SELECT k FROM t WHERE u = -5000 - {commits}"), 5000),
    ] {
        assert_eq!(number(client, &sql).await, expected, "{sql}");
    }
    commits
}

/// True if a replica's files have a prepare or a staged row. It fails if they change meanwhile.
fn has_records(database: &Path) -> Result<bool, rocksdb::Error> {
    let db = rocksdb::DB::open_for_read_only(&rocksdb::Options::default(), database, false)?;
    let txn = TxnId::default();
    for key in [prepared_key(txn), staged_key(txn, &[])] {
        // The space of the current rows, the table of the records, and their kind.
        let prefix = [b"c", &key[..5]].concat();
        let from = rocksdb::IteratorMode::From(&prefix, rocksdb::Direction::Forward);
        let next = db.iterator(from).next().transpose()?;
        if next.is_some_and(|(key, _)| key.starts_with(&prefix)) {
            return Ok(true);
        }
    }
    Ok(false)
}

/// Waits until the files of every replica have what its partition has logged so far.
async fn flush(client: &Client) {
    for partition in 0..PARTITIONS {
        let replicas = format!("FROM dbos.replicas WHERE partition_id = {partition}");
        let last = number(client, &format!("SELECT max(last_index) {replicas}")).await;
        // An election's empty entry is flushed only with a later write.
        let write = format!(
            "INSERT INTO small VALUES (300 + {partition}, 0)
             ON CONFLICT (k) DO UPDATE SET n = small.n + 1"
        );
        eventually(client, &write, |_| true).await;
        let flushed = format!("SELECT count(*) {replicas} AND durable_index >= {last}");
        eventually(client, &flushed, |count| count == "3").await;
    }
}

/// Of all replicas.
fn databases(cluster: &Cluster) -> Vec<PathBuf> {
    let mut databases = Vec::new();
    for node in 1..=3 {
        let path = |group| cluster.dir().join(format!("{node}/state/{group}/rocksdb"));
        databases.extend((1..=PARTITIONS).map(path));
    }
    databases
}

async fn until_nothing_is_staged(cluster: &Cluster, client: &Client) {
    let mut databases = databases(cluster);
    let started = Instant::now();
    while !databases.is_empty() {
        assert!(
            started.elapsed() < PATIENCE,
            "records stay in {databases:?}"
        );
        flush(client).await;
        databases.retain(|database| has_records(database) != Ok(false));
    }
}

async fn entries_of_one_change(cluster: &Cluster, watcher: &Client) -> u64 {
    for _ in 0..5 {
        let client = settled_client(cluster).await;
        let before = log_entries(watcher).await;
        if change(client).await == Some(true) {
            return log_entries(watcher).await - before;
        }
    }
    panic!("the change does not commit even without a fault");
}

async fn interrupt_at_each_step(fault: Fault) {
    let cluster = Cluster::prepare(3, PARTITIONS, 3, Durability::Fsync);
    let cluster = cluster.configured(|config| config.flush_interval_s = 1);
    let (mut cluster, _) = start(cluster).await;
    let watcher = cluster.connect(3).await;
    query(&settled_client(&cluster).await, LOAD).await;
    let entries = entries_of_one_change(&cluster, &watcher).await;
    let mut commits = whole_commits(&watcher).await;
    for percent in STEPS {
        let client = settled_client(&cluster).await;
        let cancel = client.cancel_token();
        let step = log_entries(&watcher).await + entries * percent / 100;
        let changing = tokio::spawn(change(client));
        while !changing.is_finished() && log_entries(&watcher).await <= step {}
        match fault {
            Fault::Kill { node } => cluster.kill(node),
            Fault::Cancel => cancel.cancel_query(NoTls).await.unwrap(),
        }
        let reported = changing.await.unwrap();
        let added = whole_commits(&watcher).await - commits;
        println!("{fault:?} after {percent} % of {entries} entries: {reported:?}, {added}");
        assert_eq!(added, u64::from(reported.unwrap_or(added > 0)));
        commits += added;
        if let Fault::Kill { node } = fault {
            cluster.spawn(node);
        }
    }
    until_nothing_is_staged(&cluster, &watcher).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 1)]
async fn a_client_that_disconnects_leaves_none_of_the_rows_that_it_has_staged() {
    let cluster = Cluster::prepare_steady(3, PARTITIONS, 3, Durability::Fsync);
    let cluster = cluster.configured(|config| config.flush_interval_s = 1);
    let (cluster, watcher) = start(cluster).await;
    let client = settled_client(&cluster).await;
    query(&client, "BEGIN").await;
    query(&client, LOAD).await;
    flush(&watcher).await;
    testkit::wait_until("rows are staged before the commit", || {
        databases(&cluster)
            .iter()
            .any(|path| has_records(path) == Ok(true))
    });
    drop(client);
    until_nothing_is_staged(&cluster, &watcher).await;
    assert_eq!(number(&watcher, "SELECT count(*) FROM t").await, 0);
    query(&watcher, LOAD).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 1)]
async fn a_cancel_leaves_all_rows_or_none() {
    interrupt_at_each_step(Fault::Cancel).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 1)]
async fn a_killed_gateway_leaves_all_rows_or_none() {
    interrupt_at_each_step(Fault::Kill { node: 1 }).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 1)]
async fn a_killed_leader_leaves_all_rows_or_none() {
    interrupt_at_each_step(Fault::Kill { node: 2 }).await;
}
