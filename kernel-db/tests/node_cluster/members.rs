//! Nodes that come and go. What the program `dbos` does for that is tested with it.

use std::time::{Duration, Instant};

use kernel_db::node::admin::Administration;
use kernel_db::node::{Durability, NodeConfig};

use crate::cluster::{Cluster, PATIENCE, eventually, query};

/// Waits until the cluster has these nodes, and nothing is left to move.
pub async fn settled(cluster: &Cluster, asked: Administration<'_>, nodes: &[u64]) {
    let end = Instant::now() + PATIENCE;
    loop {
        let progress = asked.progress().await;
        if matches!(&progress, Ok(p) if p.moves_left == 0 && p.nodes == nodes) {
            return;
        }
        assert!(Instant::now() < end, "{progress:?}\n{}", cluster.logs());
        tokio::time::sleep(Duration::from_millis(50)).await;
    }
}

/// Each move takes a group from its only voter, which leads it; the last ones take the system group too.
#[tokio::test(flavor = "multi_thread", worker_threads = 1)]
async fn groups_without_copies_move_to_another_node() {
    let mut cluster = Cluster::prepare_steady(2, 2, 1, Durability::Memory).configured(|config| {
        config.join = config.node_id == 2;
        config.nodes.truncate(config.node_id as usize);
    });
    cluster.spawn(1);
    let first = cluster.connect(1).await;
    cluster.ready(&first).await;
    query(&first, "CREATE TABLE t (k int4 PRIMARY KEY)").await;
    query(&first, "INSERT INTO t VALUES (1), (2), (3), (4)").await;
    cluster.spawn(2);
    let second = cluster.connect(2).await;
    let config = NodeConfig::load(&cluster.dir().join("1.toml")).unwrap();
    let asked = |node: u64| Administration {
        config: &config,
        node,
        address: cluster.nodes[node as usize - 1].peer,
    };
    asked(1).add(&cluster.nodes[1]).await.unwrap();
    settled(&cluster, asked(1), &[1, 2]).await;
    for (client, rows) in [(&first, "(5), (6)"), (&second, "(7), (8)")] {
        query(client, &format!("INSERT INTO t VALUES {rows}")).await;
    }
    assert_eq!(query(&first, "SELECT count(*) FROM t").await, "8");
    let events =
        "SELECT string_agg(detail, ', ' ORDER BY at) FROM dbos.events WHERE kind = 'membership'";
    eventually(&second, events, |all| all == "node 2 was added").await;
    asked(2).remove(1).await.unwrap();
    settled(&cluster, asked(2), &[2]).await;
    let expected = "node 2 was added, node 1 is leaving, node 1 was removed";
    eventually(&second, events, |all| all == expected).await;
    cluster.kill(1);
    assert_eq!(query(&second, "SELECT count(*) FROM t").await, "8");
}
