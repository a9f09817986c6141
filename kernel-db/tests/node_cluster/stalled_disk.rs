//! Syncs of the log that do not return, and unreachable peers.
//! The torture test freezes a real file system, and bounds the pause.

use std::fs;
use std::time::{Duration, Instant};

use kernel_db::node::admin::Administration;
use kernel_db::node::{Durability, NodeConfig};
use tokio_postgres::Client;

use crate::cluster::{Cluster, PATIENCE, SYNC_HANGS, query};
use crate::members::settled;

const STALLED: &str = "SELECT count(*) FROM dbos.node_health WHERE problem = 'has a stalled disk'";
const LED_BY_2: &str = "SELECT count(*) FROM dbos.partitions WHERE leader = 2";
const PROBLEMS: &str =
    "SELECT count(*) FROM dbos.problems WHERE kind = 'disk_stalled' AND node_id = 2";

async fn until_count(client: &Client, sql: &str, wanted: i64) {
    let started = Instant::now();
    while !client
        .query_one(sql, &[])
        .await
        .is_ok_and(|row| row.get::<_, i64>(0) == wanted)
    {
        assert!(started.elapsed() < PATIENCE, "{sql} is not {wanted}");
        tokio::time::sleep(Duration::from_millis(100)).await;
    }
}

async fn until_done(client: &Client, sql: &str) {
    let started = Instant::now();
    while let Err(error) = client.simple_query(sql).await {
        assert!(started.elapsed() < PATIENCE, "{sql}: {error:?}");
        tokio::time::sleep(Duration::from_millis(100)).await;
    }
}

async fn with_rows(cluster: &Cluster) -> Client {
    let client = cluster.connect(1).await;
    cluster.ready(&client).await;
    until_done(
        &client,
        "CREATE TABLE IF NOT EXISTS t (k int PRIMARY KEY, v int)",
    )
    .await;
    until_done(
        &client,
        "INSERT INTO t VALUES (0, 0), (1, 0), (2, 0) ON CONFLICT DO NOTHING",
    )
    .await;
    // Any other leader would soon hand its partition back.
    until_count(
        &client,
        "SELECT count(*) FROM dbos.partitions WHERE leader = partition_id + 1",
        3,
    )
    .await;
    client
}

#[tokio::test]
async fn a_node_leads_nothing_while_its_disk_is_stalled() {
    let cluster = Cluster::start(3, 3, 3, Durability::Fsync);
    let client = with_rows(&cluster).await;
    let hangs = cluster.dir().join(format!("2.{SYNC_HANGS}"));
    fs::write(&hangs, "").unwrap();
    until_done(&client, "UPDATE t SET v = 1").await;
    until_count(&client, "SELECT count(*) FROM t WHERE v = 1", 3).await;
    until_count(&client, LED_BY_2, 0).await;
    until_count(&client, STALLED, 1).await;
    until_count(&client, PROBLEMS, 1).await;
    assert!(cluster.logs().contains("disk_stalled"));

    // The node still serves its clients, and gets nothing back when the handback is due.
    let at_stalled = cluster.connect(2).await;
    until_done(&at_stalled, "UPDATE t SET v = 2").await;
    until_count(&at_stalled, "SELECT count(*) FROM t WHERE v = 2", 3).await;
    for _ in 0..8 {
        tokio::time::sleep(Duration::from_millis(500)).await;
        assert_eq!(query(&client, LED_BY_2).await, "0");
    }

    fs::remove_file(hangs).unwrap();
    until_count(&client, PROBLEMS, 0).await;
    until_count(&client, LED_BY_2, 1).await;
}

#[tokio::test]
async fn a_leaving_leader_passes_over_a_follower_with_a_stalled_disk() {
    let cluster = Cluster::start(4, 1, 3, Durability::Fsync);
    let client = cluster.connect(3).await;
    cluster.ready(&client).await;
    until_done(&client, "CREATE TABLE IF NOT EXISTS t (k int PRIMARY KEY)").await;
    let leader = "SELECT leader::int8 FROM dbos.partitions";
    until_count(&client, leader, 1).await;
    let hangs = cluster.dir().join(format!("2.{SYNC_HANGS}"));
    fs::write(&hangs, "").unwrap();
    until_done(&client, "INSERT INTO t VALUES (1) ON CONFLICT DO NOTHING").await;
    until_count(&client, STALLED, 1).await;

    // Node 2 is the first of the remaining voters, and only a few entries behind.
    let config = NodeConfig::load(&cluster.configs().path(3)).unwrap();
    let administration = || Administration {
        config: &config,
        node: 3,
        address: cluster.nodes[2].peer,
    };
    administration().remove(1).await.unwrap();
    let on_node_1 = "SELECT count(*) FROM dbos.replicas WHERE node_id = 1 AND partition_id = 0";
    until_count(&client, on_node_1, 0).await;
    assert_eq!(query(&client, "SELECT count(*) FROM t").await, "1");

    fs::remove_file(hangs).unwrap();
    settled(&cluster, administration(), &[2, 3, 4]).await;
}

#[tokio::test]
async fn leaders_stay_if_all_disks_stall() {
    let cluster = Cluster::prepare(3, 3, 3, Durability::Memory);
    let cluster = cluster
        .configured(|config| config.election_ticks = 40)
        .started();
    let client = with_rows(&cluster).await;
    let hangs = cluster.dir().join(SYNC_HANGS);
    fs::write(&hangs, "").unwrap();
    query(&client, "UPDATE t SET v = 1").await;
    until_count(&client, STALLED, 3).await;
    tokio::time::sleep(Duration::from_secs(1)).await;
    // No election could end now, because votes are synced.
    query(&client, "UPDATE t SET v = 2").await;
    assert_eq!(query(&client, "SELECT sum(v) FROM t").await, "6");
    fs::remove_file(hangs).unwrap();
}

#[tokio::test]
async fn commits_wait_for_a_shared_disk_under_the_same_leaders() {
    let cluster = Cluster::prepare(3, 3, 3, Durability::Fsync);
    let cluster = cluster
        .configured(|config| config.election_ticks = 40)
        .started();
    let client = with_rows(&cluster).await;
    let watcher = cluster.connect(1).await;
    let terms = "SELECT sum(term) FROM dbos.partitions";
    let before = query(&client, terms).await;
    let hangs = cluster.dir().join(SYNC_HANGS);
    fs::write(&hangs, "").unwrap();
    tokio::join!(query(&client, "UPDATE t SET v = 1 WHERE k = 1"), async {
        // A disk has stalled after two election timeouts, so the leader has checked its quorum.
        until_count(&watcher, STALLED, 3).await;
        tokio::time::sleep(Duration::from_secs(1)).await;
        fs::remove_file(hangs).unwrap();
    });
    assert_eq!(query(&client, "SELECT sum(v) FROM t").await, "1");
    assert_eq!(query(&client, terms).await, before);
}

#[tokio::test]
async fn an_error_names_the_unreachable_nodes() {
    let cluster = Cluster::start(3, 3, 3, Durability::Fsync);
    let client = with_rows(&cluster).await;
    cluster.signal(2, "STOP");
    cluster.signal(3, "STOP");
    // A request that leaves before the node has noticed the silence can fail otherwise.
    let started = Instant::now();
    loop {
        let result = client.simple_query("SELECT v FROM t WHERE k = 1").await;
        let error = result.as_ref().err().and_then(|error| error.as_db_error());
        if error.is_some_and(|error| {
            error
                .message()
                .ends_with("node 1 cannot reach node 2 or node 3")
        }) {
            break;
        }
        assert!(started.elapsed() < PATIENCE, "{result:?}");
    }
}

#[tokio::test]
async fn a_node_serves_while_it_cannot_save_the_topology() {
    let mut cluster = Cluster::start(3, 3, 3, Durability::Fsync);
    with_rows(&cluster).await;
    let client = cluster.connect(2).await;
    // Opening a pipe without a reader blocks.
    let pipe = cluster.dir().join("2/TOPOLOGY.new");
    assert!(
        std::process::Command::new("mkfifo")
            .arg(pipe)
            .status()
            .unwrap()
            .success()
    );
    cluster.stop(3);
    cluster.configs().set(3, "zone = 'new'");
    cluster.spawn(3);
    let serving = async {
        until_count(
            &client,
            "SELECT count(*) FROM dbos.zones WHERE zone = 'new'",
            1,
        )
        .await;
        until_count(&client, PROBLEMS, 1).await;
        until_done(&client, "UPDATE t SET v = 1").await;
    };
    tokio::time::timeout(PATIENCE, serving).await.unwrap();
}
