//! Damaged replicas are rebuilt from their peers.

use std::path::PathBuf;

use kernel_db::node::admin::Administration;
use kernel_db::node::{Durability, NodeConfig};
use tokio_postgres::Client;

use crate::cluster::{Cluster, eventually, state};
use crate::members::settled;

const LEADER: &str = "SELECT leader FROM dbos.partitions WHERE partition_id = 0";
const COUNT: &str = "SELECT count(*) FROM t";
const DELETED: &str = "SELECT count(*) FROM dbos.events WHERE detail LIKE '%a new one takes%'";

/// Three nodes with 5,000 rows, of which node 1 has flushed them all and is stopped.
async fn with_node_one_stopped() -> (Cluster, Client) {
    with_values_of(100).await
}

async fn with_values_of(bytes: usize) -> (Cluster, Client) {
    let quickly = |config: &mut NodeConfig| config.flush_interval_s = 1;
    let cluster = Cluster::prepare(3, 1, 3, Durability::Fsync).configured(quickly);
    let mut cluster = cluster.started();
    let client = cluster.connect(2).await;
    cluster.ready(&client).await;
    let table = "CREATE TABLE IF NOT EXISTS t (k int4 PRIMARY KEY, v text)";
    eventually(&client, table, |_| true).await;
    // Small entries, so that no segment of the state store also belongs to the log.
    for first in (1..5000).step_by(100) {
        let keys = format!("generate_series({first}, {first} + 99) k");
        let rows = format!("SELECT k, repeat('x', {bytes}) FROM {keys}");
        let insert = format!("INSERT INTO t {rows} ON CONFLICT DO NOTHING");
        eventually(&client, &insert, |_| true).await;
    }
    let replicas = "FROM dbos.replicas WHERE partition_id = 0";
    let last = format!("SELECT max(last_index) {replicas}");
    let last = eventually(&client, &last, |index| !index.is_empty()).await;
    // An election's empty entry is flushed only with a later write.
    let write = "UPDATE t SET v = 'y' WHERE k = 1";
    eventually(&client, write, |_| true).await;
    let flushed = format!("SELECT count(*) {replicas} AND node_id = 1 AND durable_index >= {last}");
    eventually(&client, &flushed, |count| count == "1").await;
    cluster.kill(1);
    eventually(&client, LEADER, |leader| ["2", "3"].contains(&leader)).await;
    (cluster, client)
}

fn state_of_node_one(cluster: &Cluster, group: u32) -> PathBuf {
    cluster.dir().join(format!("1/state/{group}"))
}

/// Flips a bit in the middle of the largest such file of partition 0.
fn damage_rows(cluster: &Cluster, extension: &str) {
    let files = std::fs::read_dir(state_of_node_one(cluster, 1).join("rocksdb")).unwrap();
    let files = files.map(|file| file.unwrap().path());
    let tables = files.filter(|path| path.extension().is_some_and(|kind| kind == extension));
    let largest = tables.max_by_key(|path| path.metadata().unwrap().len());
    let largest = largest.unwrap();
    let mut bytes = std::fs::read(&largest).unwrap();
    let middle = bytes.len() / 2;
    bytes[middle] ^= 1;
    std::fs::write(&largest, bytes).unwrap();
}

/// The cluster works without node 3 only if node 1 votes in both groups again.
async fn assert_rebuilt(cluster: &mut Cluster, client: &Client, replicas: &str) {
    eventually(client, DELETED, |count| count == replicas).await;
    let config = NodeConfig::load(&cluster.dir().join("2.toml")).unwrap();
    let asked = Administration {
        config: &config,
        node: 2,
        address: cluster.nodes[1].peer,
    };
    settled(cluster, asked, &[1, 2, 3]).await;
    cluster.kill(3);
    let change = "CREATE TABLE IF NOT EXISTS u (k int4 PRIMARY KEY); SELECT 'done'";
    eventually(client, change, |done| done == "done").await;
    eventually(client, COUNT, |count| count == "5000").await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 1)]
async fn a_leader_that_cannot_read_its_rows_is_rebuilt() {
    let (mut cluster, client) = with_node_one_stopped().await;
    damage_rows(&cluster, "sst");
    // The partition's first node leads again as soon as it has caught up.
    cluster.spawn(1);
    eventually(&client, LEADER, |leader| leader == "1").await;
    assert_eq!(state(&client, COUNT).await, "XX001");
    assert_rebuilt(&mut cluster, &client, "1").await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 1)]
async fn a_damaged_segment_is_never_read_and_its_replica_is_rebuilt() {
    let (mut cluster, client) = with_values_of(1100).await;
    damage_rows(&cluster, "seg");
    cluster.spawn(1);
    eventually(&client, LEADER, |leader| leader == "1").await;
    let intact = "SELECT count(*) FROM t WHERE v = repeat('x', 1100)";
    assert_eq!(state(&client, intact).await, "XX001");
    assert_rebuilt(&mut cluster, &client, "1").await;
    eventually(&client, intact, |count| count == "4999").await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 1)]
async fn state_stores_that_do_not_open_are_rebuilt() {
    let (mut cluster, client) = with_node_one_stopped().await;
    for group in [0, 1] {
        let current = state_of_node_one(&cluster, group).join("CURRENT");
        std::fs::write(current, "rubbish").unwrap();
    }
    cluster.spawn(1);
    assert_rebuilt(&mut cluster, &client, "2").await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 1)]
async fn a_damaged_replica_stays_on_disk_while_its_group_has_no_majority() {
    let (mut cluster, client) = with_node_one_stopped().await;
    let current = state_of_node_one(&cluster, 1).join("CURRENT");
    std::fs::write(&current, "rubbish").unwrap();
    cluster.kill(3);
    cluster.spawn(1);
    // Two rounds of the node's check, which has no other visible effect.
    tokio::time::sleep(std::time::Duration::from_secs(8)).await;
    assert!(current.exists());
    cluster.spawn(3);
    assert_rebuilt(&mut cluster, &client, "1").await;
}
