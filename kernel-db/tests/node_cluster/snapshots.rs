//! The snapshot of a transaction block while nodes come and go.

use std::time::Duration;

use kernel_db::node::Durability;

use crate::cluster::{Cluster, first, query};

/// After kill -9 a node's store lacks what was not flushed until a leader tells what is committed.
#[tokio::test(flavor = "multi_thread", worker_threads = 1)]
async fn a_restarted_node_shows_a_block_what_it_has_seen_or_refuses() {
    let mut cluster = Cluster::steady(3, 1, 3, Durability::Fsync);
    let any = cluster.connect(1).await;
    cluster.ready(&any).await;
    query(&any, "CREATE TABLE t (k int4, v int4, PRIMARY KEY (k, v))").await;
    for round in 0..4 {
        let any = cluster.connect(1).await;
        cluster.ready(&any).await;
        let leader = cluster.leader(&any, 0).await;
        let client = cluster.connect(leader % 3 + 1).await;
        let insert = format!("INSERT INTO t SELECT {round}, v FROM generate_series(1, 500) v");
        query(&client, &insert).await;
        query(&client, "BEGIN ISOLATION LEVEL REPEATABLE READ READ ONLY").await;
        let count = format!("SELECT count(*) FROM t WHERE k = {round}");
        assert_eq!(query(&client, &count).await, "500");
        cluster.kill(leader);
        cluster.spawn(leader);
        for _ in 0..5 {
            match client.simple_query(&count).await {
                Ok(rows) => assert_eq!(first(&rows), "500", "round {round}"),
                Err(_) => break,
            }
        }
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 1)]
async fn a_snapshot_of_an_idle_partition_outlives_the_next_write() {
    const WINDOW: Duration = Duration::from_secs(8);
    let cluster = Cluster::prepare_steady(1, 1, 1, Durability::Memory)
        .configured(|config| config.history_window_s = WINDOW.as_secs())
        .started();
    let reader = cluster.connect(1).await;
    let writer = cluster.connect(1).await;
    cluster.ready(&writer).await;
    query(&writer, "CREATE TABLE t (k int4 PRIMARY KEY, v int4)").await;
    query(&writer, "INSERT INTO t VALUES (1, 1), (2, 1)").await;
    tokio::time::sleep(WINDOW + WINDOW / 8).await;
    query(&reader, "BEGIN ISOLATION LEVEL REPEATABLE READ").await;
    assert_eq!(query(&reader, "SELECT v FROM t WHERE k = 1").await, "1");
    query(&writer, "UPDATE t SET v = 2").await;
    // History expires ten times in a window.
    tokio::time::sleep(WINDOW / 4).await;
    assert_eq!(query(&reader, "SELECT sum(v) FROM t").await, "2");
}
