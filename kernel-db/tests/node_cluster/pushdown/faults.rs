//! Scans that are cancelled, time out, or lose a node.

use std::cell::Cell;
use std::time::Duration;

use kernel_db::node::Durability;
use tokio_postgres::{Client, NoTls};

use super::{cluster, long_timeout, pushed_down, rows};
use crate::cluster::{Cluster, query, state, until_runs};

const COUNT: &str = "SELECT count(*) FROM t";

async fn create_table(client: &Client) {
    query(client, "CREATE TABLE t (k int4 PRIMARY KEY, v text)").await;
    let fill = "INSERT INTO t SELECT g, md5(g::text) FROM generate_series(1, 8000) g";
    query(client, fill).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 1)]
async fn a_cancel_and_a_timeout_end_a_scan() {
    let (cluster, client) = cluster(|_| {}).await;
    let watcher = cluster.connect(2).await;
    create_table(&client).await;
    // Each of these would hash 256 GB.
    let slow = "md5(repeat(v, 1000000))";
    for (start, rest) in [
        ("SELECT max", format!("({slow}) FROM t")),
        ("SELECT k", format!(" FROM t WHERE {slow} = ''")),
    ] {
        let sql = format!("{start}{rest}");
        assert_ne!(pushed_down(&client, &sql).await, "");
        let cancel = async {
            until_runs(&watcher, start).await;
            client.cancel_token().cancel_query(NoTls).await.unwrap();
        };
        assert_eq!(tokio::join!(state(&client, &sql), cancel).0, "57014");
        query(&client, "SET statement_timeout = '300ms'").await;
        assert_eq!(state(&client, &sql).await, "57014");
        query(&client, "RESET statement_timeout").await;
        // This needs the scan threads of all nodes.
        assert_eq!(query(&client, COUNT).await, "8000");
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 1)]
async fn a_join_with_many_matches_does_not_hold_up_other_scans() {
    let (cluster, client) = cluster(|_| {}).await;
    let other = cluster.connect(2).await;
    create_table(&client).await;
    query(&other, "SET statement_timeout = '20s'").await;
    // Each row has 640,000 matches, or 64 million.
    for small in [800, 8000] {
        let sql = format!(
            "SELECT max(t.k) FROM t JOIN t a ON a.k * 0 = t.k * 0 AND a.k + 0 <= {small}
             JOIN t b ON b.k * 0 = t.k * 0 AND b.k + 0 <= {small}"
        );
        query(&client, "SET dbos.batches = on").await;
        let plan = rows(&client, &format!("EXPLAIN {sql}")).await.unwrap();
        assert!(plan.concat().contains("Batch Plan"));
        let count = async {
            until_runs(&other, "SELECT max").await;
            for _ in 0..3 {
                tokio::time::sleep(Duration::from_millis(200)).await;
                assert_eq!(query(&other, COUNT).await, "8000");
            }
            client.cancel_token().cancel_query(NoTls).await.unwrap();
        };
        assert_eq!(tokio::join!(state(&client, &sql), count).0, "57014");
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 1)]
async fn a_scan_that_loses_a_node_counts_each_row_once() {
    let cluster = Cluster::prepare_steady(3, 4, 3, Durability::Memory);
    let mut cluster = cluster.configured(long_timeout).started();
    let client = cluster.connect(1).await;
    cluster.ready(&client).await;
    create_table(&client).await;
    let victim = cluster.leader(&client, 0).await;
    let client = cluster.connect(victim % 3 + 1).await;
    let watcher = cluster.connect(victim % 3 + 1).await;
    let is_killed = Cell::new(false);
    // The scans follow each other without a pause, so the node dies during one of them.
    let scan = async {
        while !is_killed.get() {
            let slow = "SELECT sum(k) FROM t WHERE md5(repeat(v, 200)) <> ''";
            assert_eq!(query(&client, slow).await, "32004000");
        }
    };
    let kill = async {
        until_runs(&watcher, "SELECT sum").await;
        cluster.kill(victim);
        is_killed.set(true);
    };
    tokio::join!(scan, kill);
    assert_eq!(query(&client, COUNT).await, "8000");
}

#[tokio::test(flavor = "multi_thread", worker_threads = 1)]
async fn a_scan_without_one_of_its_partitions_fails() {
    let (mut cluster, client) = cluster(|_| {}).await;
    create_table(&client).await;
    cluster.kill(3);
    query(&client, "SET statement_timeout = '1s'").await;
    assert_eq!(state(&client, COUNT).await, "57014");
}
