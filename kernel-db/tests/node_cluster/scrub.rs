//! The background check finds damage and differences that no statement reads, and nothing else.

use std::path::PathBuf;
use std::time::{Duration, Instant};

use kernel_db::node::{Durability, NodeConfig};
use tokio_postgres::Client;

use crate::cluster::{Cluster, eventually};

const INTACT: &str = "SELECT count(*) FROM t WHERE v LIKE '%xxxxxxxx'";

const REBUILT: &str =
    "SELECT string_agg(detail, ', ') FROM dbos.events WHERE detail LIKE '%a new one takes%'";
const PROBLEMS: &str = "SELECT string_agg(kind || ' ' || subject, ', ') FROM dbos.problems WHERE kind IN ('replica_damaged', 'replicas_differ')";

fn eagerly(config: &mut NodeConfig) {
    config.scrub_pause_s = 1;
    config.scrub_bytes_per_s = 64 << 20;
    config.flush_interval_s = 1;
}

/// One partition with 5,000 flushed rows, every tenth of them large.
async fn with_rows(nodes: usize) -> (Cluster, Client) {
    let cluster = Cluster::prepare(nodes, 1, nodes as u32, Durability::Fsync)
        .configured(eagerly)
        .started();
    let client = cluster.connect(1).await;
    cluster.ready(&client).await;
    eventually(
        &client,
        "CREATE TABLE IF NOT EXISTS t (k int4 PRIMARY KEY, v text)",
        |_| true,
    )
    .await;
    for first in (1..5000).step_by(250) {
        let value = "repeat('x', CASE k % 10 WHEN 0 THEN 1100 ELSE 100 END)";
        let insert = format!(
            "INSERT INTO t SELECT k, {value} FROM generate_series({first}, {first} + 249) k ON CONFLICT DO NOTHING"
        );
        eventually(&client, &insert, |_| true).await;
    }

    // An election's empty entry is flushed only with a later write.
    let last = eventually(
        &client,
        "SELECT max(last_index) FROM dbos.replicas WHERE partition_id = 0",
        |index| !index.is_empty(),
    )
    .await;
    eventually(&client, "UPDATE t SET v = v || 'x' WHERE k = 4999", |_| {
        true
    })
    .await;
    let flushed =
        format!("SELECT min(durable_index) >= {last} FROM dbos.replicas WHERE partition_id = 0");
    eventually(&client, &flushed, |all| all == "t").await;
    (cluster, client)
}

fn database(cluster: &Cluster, node: u64) -> PathBuf {
    cluster.dir().join(format!("{node}/state/1/rocksdb"))
}

/// Changes one row of a stopped node, with valid checksums, and differently on each node.
fn falsify(cluster: &Cluster, node: u64) {
    let db = rocksdb::DB::open(&rocksdb::Options::default(), database(cluster, node)).unwrap();
    let mut records = db
        .iterator(rocksdb::IteratorMode::Start)
        .map(Result::unwrap);
    let (key, mut row) = records
        .find(|(_, row)| row.ends_with(&[b'x'; 100]))
        .unwrap();
    *row.last_mut().unwrap() = b'0' + node as u8;
    db.put(key, row).unwrap();
    db.flush().unwrap();
}

/// Flips a bit in the middle of the largest such file of a stopped node.
fn damage(cluster: &Cluster, node: u64, extension: &str) {
    let files = std::fs::read_dir(database(cluster, node))
        .unwrap()
        .map(|file| file.unwrap().path());
    let files = files.filter(|path| path.extension().is_some_and(|kind| kind == extension));
    let largest = files
        .max_by_key(|path| path.metadata().unwrap().len())
        .unwrap();
    let mut bytes = std::fs::read(&largest).unwrap();
    let middle = bytes.len() / 2;
    bytes[middle] ^= 1;
    std::fs::write(&largest, bytes).unwrap();
}

/// The passes over the partition in which all voters have agreed on everything.
fn clean_passes(cluster: &Cluster) -> usize {
    let is_clean = |line: &&str| {
        line.contains("compared the replicas group=1 ") && line.contains("skipped=0 disputed=0")
    };
    cluster.logs().lines().filter(is_clean).count()
}

fn until_clean_pass(cluster: &Cluster) {
    let before = clean_passes(cluster);
    testkit::wait_until("a clean pass", || clean_passes(cluster) > before);
}

async fn assert_rebuilt_after(node: u64, harm: impl Fn(&Cluster, u64)) {
    let (mut cluster, _) = with_rows(3).await;
    cluster.kill(node);
    harm(&cluster, node);
    cluster.spawn(node);
    let client = cluster.connect(2).await;
    let expected = format!(
        "the replica of partition 0 on node {node} was deleted, and a new one takes its place"
    );
    eventually(&client, REBUILT, |events| events == expected).await;
    eventually(&client, PROBLEMS, str::is_empty).await;
    eventually(
        &client,
        "SELECT count(*) FROM dbos.replicas WHERE partition_id = 0",
        |count| count == "3",
    )
    .await;
    until_clean_pass(&cluster);
    eventually(&client, INTACT, |count| count == "5000").await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 1)]
async fn a_follower_with_a_damaged_table_file_is_rebuilt() {
    assert_rebuilt_after(3, |cluster, node| damage(cluster, node, "sst")).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 1)]
async fn a_follower_with_a_damaged_segment_is_rebuilt() {
    assert_rebuilt_after(3, |cluster, node| damage(cluster, node, "seg")).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 1)]
async fn a_replica_that_differs_from_the_majority_is_rebuilt() {
    assert_rebuilt_after(3, falsify).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 1)]
#[ignore = "long"]
async fn long_a_leader_that_differs_from_the_majority_is_rebuilt() {
    let (mut cluster, _) = with_rows(3).await;
    (1..=3).for_each(|node| cluster.kill(node));
    falsify(&cluster, 1);
    // Only node 1 compares, which it does once it leads.
    let cluster = cluster
        .configured(|config| config.scrub_bytes_per_s *= u64::from(config.node_id == 1))
        .started();
    let client = cluster.connect(2).await;
    eventually(&client, REBUILT, |events| events.contains("on node 1")).await;
    eventually(&client, INTACT, |count| count == "5000").await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 1)]
async fn three_different_replicas_are_a_problem_and_all_stay() {
    let (mut cluster, client) = with_rows(3).await;
    for node in [2, 3] {
        cluster.kill(node);
        falsify(&cluster, node);
    }
    cluster.spawn(2);
    cluster.spawn(3);
    eventually(&client, PROBLEMS, |all| {
        all == "replicas_differ partition 0"
    })
    .await;
    assert!(!cluster.logs().contains("differs from the majority"));
}

#[tokio::test(flavor = "multi_thread", worker_threads = 1)]
async fn damage_in_the_only_copy_is_a_problem() {
    let (mut cluster, _) = with_rows(1).await;
    cluster.kill(1);
    damage(&cluster, 1, "seg");
    cluster.spawn(1);
    eventually(&cluster.connect(1).await, PROBLEMS, |all| {
        all == "replica_damaged partition 0"
    })
    .await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 1)]
async fn changes_and_a_lagging_follower_raise_no_alarm() {
    change_rows_while_a_follower_gets(&["CONT", "STOP", "CONT"]).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 1)]
#[ignore = "long tier"]
async fn long_changes_and_a_lagging_follower_raise_no_alarm() {
    change_rows_while_a_follower_gets(&["CONT", "STOP", "CONT", "STOP", "CONT"]).await;
}

async fn change_rows_while_a_follower_gets(signals: &[&str]) {
    let (cluster, client) = with_rows(3).await;
    for signal in signals {
        cluster.signal(3, signal);
        let end = Instant::now() + Duration::from_millis(1200);
        while Instant::now() < end {
            for statement in include_str!("scrub.sql").lines().skip(1) {
                eventually(&client, statement, |_| true).await;
            }
        }
    }
    until_clean_pass(&cluster);
    let logs = cluster.logs();
    for alarm in [
        "differs from the majority",
        "replicas_differ",
        "replica_damaged",
    ] {
        assert!(!logs.contains(alarm), "{logs}");
    }
}
