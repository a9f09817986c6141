//! The replicas of a node that stays away are rebuilt elsewhere, and spread over zones.

use std::collections::BTreeSet;
use std::time::Duration;

use kernel_base::topology::Topology;
use kernel_db::node::protocol::PROTOCOL;
use kernel_db::node::{Durability, NodeAddress, NodeConfig};
use rand::rngs::StdRng;
use rand::{RngExt, SeedableRng};
use tokio_postgres::Client;

use crate::cluster::{Cluster, eventually};

const MISSING: &str =
    "SELECT string_agg(cause, ', ') FROM dbos.problems WHERE kind = 'replicas_missing'";

async fn with_rows(nodes: usize, change: impl Fn(&mut NodeConfig)) -> (Cluster, Client) {
    let cluster = Cluster::prepare(nodes, 2, 3, Durability::Fsync)
        .configured(|config| config.heal_after_s = 2);
    let cluster = cluster.configured(change).started();
    let client = cluster.connect(2).await;
    cluster.ready(&client).await;
    eventually(
        &client,
        "CREATE TABLE IF NOT EXISTS t (k int4 PRIMARY KEY)",
        |_| true,
    )
    .await;
    fill(&client, 100).await;
    (cluster, client)
}

/// Adds the 100 keys up to `last`, and checks that all earlier ones are there.
async fn fill(client: &Client, last: u32) {
    let insert =
        format!("INSERT INTO t SELECT generate_series({last} - 99, {last}) ON CONFLICT DO NOTHING");
    eventually(client, &insert, |_| true).await;
    eventually(client, "SELECT count(*) FROM t", |count| {
        count == last.to_string()
    })
    .await;
}

async fn until_event(client: &Client, pattern: &str) {
    let sql = format!("SELECT count(*) FROM dbos.events WHERE detail LIKE '{pattern}'");
    eventually(client, &sql, |count| count != "0").await;
}

fn topology(cluster: &Cluster) -> Option<Topology> {
    Topology::from_bytes(&std::fs::read(cluster.dir().join("2/TOPOLOGY")).ok()?).ok()
}

fn until_settled(cluster: &Cluster, holds: impl Fn(&Topology) -> bool) {
    testkit::wait_until("the moves", || {
        topology(cluster).is_some_and(|now| now.moves_left() == 0 && holds(&now))
    });
}

fn zones_of(topology: &Topology, nodes: &[u64]) -> usize {
    nodes
        .iter()
        .map(|node| topology.zone(*node))
        .collect::<BTreeSet<_>>()
        .len()
}

#[tokio::test(flavor = "multi_thread", worker_threads = 1)]
async fn a_healed_cluster_survives_a_second_failure() {
    let (mut cluster, client) = with_rows(4, |_| {}).await;
    cluster.kill(1);
    until_event(
        &client,
        "node 1 is away, and all its replicas were rebuilt%",
    )
    .await;
    cluster.kill(3);
    fill(&client, 200).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 1)]
#[ignore = "long"]
async fn long_a_node_that_returns_drops_its_old_replicas_and_gets_a_share() {
    let (mut cluster, client) = with_rows(4, |config| config.cores = 2).await;
    // The first return is in the middle of the moves, and the others are after them.
    for (round, node) in [(0, 1), (1, 3), (2, 4)] {
        cluster.signal(node, "STOP");
        until_event(&client, &format!("node {node} stays away%")).await;
        if round > 0 {
            until_event(&client, &format!("node {node} is away, and all%")).await;
        }
        fill(&client, 200 + round * 100).await;
        if round == 1 {
            cluster.kill(node);
            cluster.spawn(node);
        }
        cluster.signal(node, "CONT");
        until_settled(&cluster, |now| {
            let is_on_disk = |group| cluster.dir().join(format!("{node}/state/{group}")).exists();
            now.away.is_empty()
                && (1..=2).any(is_on_disk)
                && (0..=2).all(|group| is_on_disk(group) == now.concerns(group, node))
        });
    }
    cluster.kill(1);
    fill(&client, 500).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 1)]
async fn a_lack_of_nodes_is_a_problem_until_the_node_returns() {
    let (mut cluster, client) = with_rows(3, |_| {}).await;
    cluster.kill(3);
    eventually(&client, MISSING, |cause| {
        cause.contains("3 replicas of node 3 cannot be rebuilt: no other")
    })
    .await;
    until_settled(&cluster, |now| {
        now.groups.iter().all(|voters| voters.len() == 3)
    });
    cluster.spawn(3);
    eventually(&client, MISSING, str::is_empty).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 1)]
async fn a_node_that_blocks_the_upgrade_is_a_problem() {
    let mut cluster =
        Cluster::prepare(3, 1, 3, Durability::Fsync).configured(|config| config.heal_after_s = 2);
    (1..=2).for_each(|node| cluster.spawn(node));
    let client = cluster.connect(2).await;
    let fix = &format!(
        "SELECT fix FROM dbos.problems WHERE cause LIKE '%protocol version {PROTOCOL} waits%'"
    );
    eventually(&client, fix, |fix| fix.contains("`dbos cluster rm 3`")).await;
    cluster.spawn(3);
    cluster.ready(&client).await;
    eventually(&client, MISSING, str::is_empty).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 1)]
async fn healing_can_be_turned_off() {
    let (mut cluster, _client) = with_rows(3, |config| config.heal_after_s = 0).await;
    cluster.kill(3);
    tokio::time::sleep(Duration::from_secs(4)).await;
    assert!(topology(&cluster).is_none_or(|now| now.away.is_empty()));
}

#[tokio::test(flavor = "multi_thread", worker_threads = 1)]
#[ignore = "long"]
async fn long_a_cluster_survives_the_loss_of_a_zone() {
    let in_pairs =
        |config: &mut NodeConfig| config.zone = format!("z{}", config.node_id.div_ceil(2));
    let (mut cluster, client) = with_rows(6, in_pairs).await;
    let is_spread = |now: &Topology| {
        now.zones.len() == 6 && now.groups.iter().all(|voters| zones_of(now, voters) == 3)
    };
    until_settled(&cluster, is_spread);
    cluster.kill(1);
    until_settled(&cluster, |now| now.away.contains(&1) && is_spread(now));
    cluster.kill(3);
    cluster.kill(4);
    fill(&client, 200).await;
    until_settled(&cluster, |now| {
        now.groups
            .iter()
            .flatten()
            .all(|node| [2, 5, 6].contains(node))
    });
    fill(&client, 300).await;
}

#[test]
fn after_any_changes_the_moves_end_with_every_group_spread() {
    let address = |id: u64| NodeAddress {
        id,
        sql: ([127, 0, 0, 1], id as u16).into(),
        peer: ([127, 0, 0, 1], 100 + id as u16).into(),
    };
    for seed in 0..200 {
        let mut random = StdRng::seed_from_u64(seed);
        let first = Topology::new((1..=5).map(address).collect(), 6, 3);
        let mut now = (1..=5).fold(first, |now, node| now.with_zone(node, "0").unwrap());
        for id in 6..30 {
            let node = now.nodes[random.random_range(0..now.nodes.len())].id;
            let zone = random.random_range(0..4).to_string();
            let next = match random.random_range(0..5) {
                0 => now.add(address(id)).unwrap().with_zone(id, &zone),
                1 if now.nodes.len() > 4 => now.remove(node).ok(),
                2 => now.with_away(&[node].into()),
                3 => now.add_group(|_| true),
                _ => now.with_zone(node, &zone),
            };
            now = next.unwrap_or(now);
            while let Some(next) = now.next_move() {
                assert!(now.version < 10_000, "seed {seed}: no end");
                now = now.begin(next).settle();
            }
            now = now.forget_left().unwrap_or(now);
            let present = now.present();
            for voters in &now.groups {
                assert!(
                    voters.len() >= 3 && voters.iter().all(|node| present.contains(node)),
                    "{now:?}"
                );
                assert_eq!(
                    zones_of(&now, voters),
                    zones_of(&now, &present).min(voters.len()),
                    "{now:?}"
                );
            }
        }
    }
}
