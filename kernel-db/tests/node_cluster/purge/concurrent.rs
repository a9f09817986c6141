//! A purge beside writes, transactions, a backup, moves and a repartitioning.

use std::cell::Cell;

use kernel_db::node::admin::{Administration, RollbackStage};
use kernel_db::node::{Durability, NodeConfig};
use tokio_postgres::Client;

use super::{MARKER, Purge, assert_gone, await_stored};
use crate::cluster::{Cluster, eventually, query, stamp};
use crate::members::settled;
use crate::rollback;

const SUM: &str = "SELECT sum(n) FROM t";

/// Connects to node 1, and writes the marker to every partition.
async fn with_markers(cluster: &Cluster) -> Client {
    let client = cluster.connect(1).await;
    cluster.ready(&client).await;
    query(
        &client,
        "CREATE TABLE t (k int PRIMARY KEY, v text, n int); CREATE INDEX ON t (v)",
    )
    .await;
    query(
        &client,
        "INSERT INTO t SELECT k, 'ERASED-' || k, 0 FROM generate_series(1, 4) k",
    )
    .await;
    await_stored(cluster, &[1], MARKER, ".raftlog");
    client
}

#[tokio::test(flavor = "multi_thread", worker_threads = 1)]
async fn a_purge_waits_for_older_readers_and_keeps_later_history() {
    let mut cluster = Cluster::steady(1, 2, 1, Durability::Fsync);
    let client = with_markers(&cluster).await;
    let (reader, writer) = (cluster.connect(1).await, cluster.connect(1).await);
    let backup: i64 = client
        .query_one("BACKUP SNAPSHOT", &[])
        .await
        .unwrap()
        .get(0);
    query(
        &reader,
        "BEGIN ISOLATION LEVEL REPEATABLE READ; SELECT n FROM t WHERE k = 1",
    )
    .await;
    query(&client, "UPDATE t SET v = NULL").await;
    query(&client, "CREATE TABLE later AS SELECT 7 AS k").await;

    let purge = Purge::begin(&client).await;
    purge.waits_for("a running backup").await;
    assert_eq!(query(&reader, "SELECT count(v) FROM t; COMMIT").await, "4");
    let after = stamp(&client).await;
    query(&client, "DROP TABLE later").await;
    // The versions that these writes replace share a page of history with the markers.
    let is_done = Cell::new(false);
    let write = async {
        let mut sum = 0;
        while !is_done.get() {
            query(&writer, "UPDATE t SET n = n + 1").await;
            sum += 4;
            assert_eq!(query(&writer, SUM).await, sum.to_string());
        }
        sum.to_string()
    };
    let finish = async {
        eventually(&client, SUM, |sum| sum != "0").await;
        client
            .query_one("BACKUP RELEASE $1", &[&backup])
            .await
            .unwrap();
        purge.complete().await;
        is_done.set(true);
    };
    let (written, ()) = tokio::join!(write, finish);
    assert_gone(&cluster, &[1]);

    cluster.kill(1);
    cluster.spawn(1);
    let client = cluster.connect(1).await;
    eventually(&client, SUM, |sum| sum == written).await;
    rollback::begin(&cluster, 1, &after).await.unwrap();
    rollback::until(&cluster, 1, |p| p.stage == RollbackStage::Done).await;
    assert_eq!(query(&client, SUM).await, "0");
    assert_eq!(query(&client, "SELECT k FROM later").await, "7");
}

#[tokio::test(flavor = "multi_thread", worker_threads = 1)]
async fn replicas_that_move_during_a_purge_do_not_carry_the_data_over() {
    let mut cluster = Cluster::prepare_steady(2, 2, 1, Durability::Memory).configured(|config| {
        config.join = config.node_id == 2;
        config.nodes.truncate(config.node_id as usize);
    });
    cluster.spawn(1);
    let client = with_markers(&cluster).await;
    query(&client, "UPDATE t SET v = NULL").await;
    cluster.spawn(2);
    let second = cluster.connect(2).await;
    let config = NodeConfig::load(&cluster.dir().join("1.toml")).unwrap();
    let first = Administration {
        config: &config,
        node: 1,
        address: cluster.nodes[0].peer,
    };
    let purge = Purge::begin(&client).await;
    first.add(&cluster.nodes[1]).await.unwrap();
    purge.complete().await;
    settled(&cluster, first, &[1, 2]).await;
    assert_gone(&cluster, &[1, 2]);
    assert_eq!(query(&second, "SELECT count(*) FROM t").await, "4");
}

#[tokio::test(flavor = "multi_thread", worker_threads = 1)]
async fn a_purge_waits_for_a_repartitioning_and_covers_its_copies() {
    let cluster = Cluster::steady(1, 2, 1, Durability::Memory);
    let client = with_markers(&cluster).await;
    // An open writer delays the switch.
    let writer = cluster.connect(1).await;
    query(&writer, "BEGIN; UPDATE t SET n = 1 WHERE k = 1").await;
    let grow = client
        .query_one("REPARTITION TO $1 PACE $2", &[&3_i64, &100_i64])
        .await;
    grow.unwrap();
    query(&client, "CREATE TABLE u AS SELECT v FROM t").await;
    query(&client, "DELETE FROM u").await;
    query(&writer, "UPDATE t SET v = NULL").await;
    let purge = Purge::begin(&client).await;
    purge.waits_for("being repartitioned").await;
    query(&writer, "COMMIT").await;
    purge.complete().await;
    assert_gone(&cluster, &[1]);
    assert_eq!(query(&client, SUM).await, "1");
}
