//! What a commit does not wait for, store or look up.

use kernel_db::node::Durability;
use tokio_postgres::Client;

use crate::cluster::{Cluster, PATIENCE, SYNC_HANGS, eventually, query};

/// A node with one partition and memory durability, and its metrics port.
async fn start() -> (Cluster, Client, u16) {
    let port = crate::ports::free(1);
    let cluster = Cluster::prepare_steady(1, 1, 1, Durability::Memory)
        .configured(|config| config.metrics_port = port)
        .started();
    let client = ready(&cluster).await;
    (cluster, client, port)
}

/// Waits until the node may write its newest formats.
async fn ready(cluster: &Cluster) -> Client {
    let client = cluster.connect(1).await;
    cluster.ready(&client).await;
    let sql = "SELECT count(*) FROM dbos.versions WHERE active < newest";
    eventually(&client, sql, |behind| behind == "0").await;
    client
}

#[tokio::test(flavor = "multi_thread", worker_threads = 1)]
async fn with_memory_durability_commits_pass_a_hanging_sync_and_survive_a_kill() {
    const MEGABYTES: usize = 40;
    let (mut cluster, client, _) = start().await;
    query(&client, "CREATE TABLE t (k int4 PRIMARY KEY, v bytea)").await;
    let insert = client.prepare("INSERT INTO t VALUES ($1, $2)").await;
    let (insert, value) = (insert.unwrap(), vec![7_u8; 1 << 20]);
    let hangs = cluster.dir().join(SYNC_HANGS);
    std::fs::write(&hangs, "").unwrap();
    // More than a file of the log holds.
    for k in 0..MEGABYTES as i32 {
        let inserted = tokio::time::timeout(PATIENCE, client.execute(&insert, &[&k, &value])).await;
        inserted.expect("a commit waits for a sync").unwrap();
    }
    let overflow = cluster.dir().join("1/log/overflow");
    assert!(overflow.metadata().unwrap().len() > 1 << 20);
    cluster.kill(1);
    std::fs::remove_file(&hangs).unwrap();
    cluster.spawn(1);
    let total = query(&ready(&cluster).await, "SELECT sum(length(v)) FROM t").await;
    assert_eq!(total, (MEGABYTES << 20).to_string());
}
