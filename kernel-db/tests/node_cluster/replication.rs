//! What replication costs a commit and a restart.

use std::time::Instant;

use kernel_db::node::{Durability, NodeConfig};
use tokio_postgres::Client;

use crate::cluster::{Cluster, PATIENCE, eventually, query};
use crate::commit_path::ready;
use crate::numbers::scrape;

/// The leader's waits are fractions of a tick. With this one, no commit is overdue on a busy
/// machine.
const SLOW_TICK_MS: u64 = 10_000;

/// Checks the syncs of all nodes for each commit of one client.
async fn check_syncs(replicas: u16, syncs_max: f64) {
    const COMMITS: u32 = 200;
    let first_port = crate::ports::free(replicas);
    let cluster = Cluster::prepare(replicas.into(), 1, replicas.into(), Durability::Fsync)
        .configured(|config: &mut NodeConfig| {
            config.tick_ms = SLOW_TICK_MS;
            config.metrics_port = first_port + config.node_id as u16 - 1;
        })
        .started();
    let client = ready(&cluster).await;
    query(&client, "CREATE TABLE t (k int4 PRIMARY KEY, n int4)").await;
    query(&client, "INSERT INTO t VALUES (1, 0)").await;
    let all_syncs = || -> f64 {
        let of_node = |port| scrape(port)["raft_engine_sync_log_duration_seconds_count"];
        (first_port..first_port + replicas).map(of_node).sum()
    };
    // For a while after a snapshot, such as that of a schema change, no follower is late.
    let deadline = Instant::now() + PATIENCE;
    loop {
        let before = all_syncs();
        for _ in 0..COMMITS {
            query(&client, "UPDATE t SET n = n + 1 WHERE k = 1").await;
        }
        let syncs = (all_syncs() - before) / f64::from(COMMITS);
        println!("{syncs} syncs for a commit on {replicas} replicas");
        if syncs <= syncs_max {
            break;
        }
        assert!(Instant::now() < deadline, "{syncs} syncs");
    }
    let ends = "SELECT count(DISTINCT last_index) || ' ' || count(*) FROM dbos.replicas \
                WHERE partition_id = 0";
    eventually(&client, ends, |ends| ends == format!("1 {replicas}")).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 1)]
async fn a_lone_commit_syncs_a_majority_and_little_more() {
    check_syncs(3, 2.2).await;
    check_syncs(5, 3.4).await;
}

async fn leaders(client: &Client) -> String {
    let sql = "SELECT string_agg(leader::text, ' ' ORDER BY partition_id) FROM dbos.partitions";
    eventually(client, sql, |leaders| leaders.split(' ').count() == 4).await
}

#[tokio::test(flavor = "multi_thread", worker_threads = 1)]
async fn after_a_clean_stop_the_same_nodes_lead_without_an_election_timeout() {
    // An election timeout of more than the test's patience.
    let mut cluster = Cluster::prepare(3, 4, 3, Durability::Fsync)
        .configured(|config| config.election_ticks = 10_000)
        .started();
    let client = ready(&cluster).await;
    query(&client, "CREATE TABLE t (k int4 PRIMARY KEY)").await;
    query(&client, "INSERT INTO t SELECT generate_series(1, 100)").await;
    assert_eq!(leaders(&client).await, "1 2 3 1");
    drop(client);
    // No node acts on its signal before all have one.
    for signal in ["STOP", "TERM", "CONT"] {
        (1..=3).for_each(|node| cluster.signal(node, signal));
    }
    for node in 1..=3 {
        assert_eq!(cluster.ended(node).await, Some(0));
    }
    cluster.spawn_all();
    let client = ready(&cluster).await;
    assert_eq!(query(&client, "SELECT count(*) FROM t").await, "100");
    assert_eq!(leaders(&client).await, "1 2 3 1");
}
