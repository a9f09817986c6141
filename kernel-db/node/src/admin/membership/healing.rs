//! Records in the topology which nodes stay away, and this node's zone. The ordinary moves do the rest.
//!
//! Every node counts absences, so that a new leader of the system group does not start from zero. It
//! counts its own ticks, which neither a clock's jump nor its own pause can advance. The task is
//! separate from the moves, because a move may be waiting for the absent node.

use std::collections::{BTreeMap, BTreeSet};
use std::rc::Rc;
use std::time::Duration;

use super::{Membership, absence_fix};
use crate::protocol::PROTOCOL;
use kernel_api::NodeProblem;
use kernel_base::error::Result;
use kernel_base::topology::{SYSTEM, Topology};
use kernel_host::monitor::EventKind;

const TICK: Duration = Duration::from_secs(1);
/// A node that crashes soon after each start has not returned.
const RETURN_TICKS: u64 = 5;
const PROBLEM: NodeProblem = NodeProblem::ReplicasMissing;

#[derive(Clone, Copy, Default)]
struct Presence {
    /// Ticks without a link since the node has last returned.
    down: u64,
    /// Consecutive ticks with a link.
    up: u64,
}

impl Presence {
    fn after_tick(self, is_up: bool) -> Self {
        let up = if is_up { self.up + 1 } else { 0 };
        let down = if up < RETURN_TICKS {
            self.down + u64::from(!is_up)
        } else {
            0
        };
        Self { down, up }
    }
}

/// The nodes that should count as away.
fn away(topology: &Topology, nodes: &BTreeMap<u64, Presence>, limit: u64) -> BTreeSet<u64> {
    let mut away = topology.away.clone();
    away.retain(|node| limit > 0 && nodes.get(node).is_some_and(|seen| seen.up < RETURN_TICKS));
    let down = nodes
        .iter()
        .filter(|(node, seen)| seen.up == 0 && !topology.away.contains(node));
    // All or none: a node that is down but not marked could be chosen for a new replica, or be
    // counted towards a majority.
    if limit > 0 && down.clone().all(|(_, seen)| seen.down > limit) {
        away.extend(down.map(|(node, _)| *node));
    }
    away
}

/// The cause and the fix, if replicas of the absent `node` cannot be rebuilt.
fn obstacle(topology: &Topology, node: u64, full_target: Option<u64>) -> Option<(String, String)> {
    let restart = format!("run `dbos cluster restart {node}` on its machine");
    let groups = topology.stranded_on(node);
    if groups.is_empty() {
        let full = full_target.filter(|_| holds(topology, node))?;
        let cause = format!(
            "the replicas of node {node} cannot be rebuilt: the disk of node {full} is nearly full"
        );
        return Some((cause, format!("{restart}, or free space on that disk")));
    }
    let (reason, fix) = if groups.iter().all(|group| topology.can_move(*group)) {
        (
            "no other node is free to take them",
            format!("{restart}, or add a node with `dbos cluster add`"),
        )
    } else {
        ("some of their partitions have no majority", restart)
    };
    Some((
        format!(
            "{} replicas of node {node} cannot be rebuilt: {reason}",
            groups.len()
        ),
        fix,
    ))
}

/// The cause and the fix for an absence that holds up an upgrade.
fn awaited_by_upgrade(node: u64) -> (String, String) {
    let cause =
        format!("node {node} is away, and the switch to protocol version {PROTOCOL} waits for it");
    (cause, absence_fix(node))
}

fn holds(topology: &Topology, node: u64) -> bool {
    topology.groups.iter().any(|voters| voters.contains(&node))
}

impl Membership {
    /// Runs on the event loop that owns the system group.
    pub async fn heal(self: Rc<Self>) {
        let (mut nodes, mut reported) = (BTreeMap::<u64, Presence>::new(), BTreeSet::new());
        let (cluster, config) = (&self.cluster, &self.cluster.config);
        loop {
            kernel_host::metronome::pause(TICK).await;
            let tick = |node: u64| {
                let before = nodes.get(&node).copied().unwrap_or_default();
                (node, before.after_tick(cluster.peers.connected(node)))
            };
            nodes = cluster.peers.nodes().into_iter().map(tick).collect();
            let change = |now: &Topology| {
                now.with_zone(config.node_id, &config.zone).or_else(|| {
                    let leads = cluster.event_loop.leads(SYSTEM);
                    leads.then(|| now.with_away(&away(now, &nodes, config.heal_after_s)))?
                })
            };
            if let Err(error) = self.change_if_needed(change).await {
                tracing::debug!("could not record an absence or a zone: {error}");
            }
            let topology = cluster.placement.topology();
            let full = self.full_target(&topology);
            let is_upgrading = cluster.event_loop.loops().node.versions.get().active < PROTOCOL;
            let stranded = |node: &u64| {
                let awaited = is_upgrading.then(|| awaited_by_upgrade(*node));
                Some((*node, awaited.or_else(|| obstacle(&topology, *node, full))?))
            };
            reported = self.report(&reported, topology.away.iter().filter_map(stranded));
        }
    }

    /// The node whose nearly full disk keeps the next move from starting while a node is away.
    pub(super) fn full_target(&self, topology: &Topology) -> Option<u64> {
        if topology.away.is_empty() {
            return None;
        }
        let (next, history) = (
            topology.next_move()?,
            &self.cluster.event_loop.loops().node.history,
        );
        let before = topology.voters(next.group);
        next.voters
            .into_iter()
            .find(|node| !before.contains(node) && history.is_short_of_space(*node))
    }

    async fn change_if_needed(&self, change: impl Fn(&Topology) -> Option<Topology>) -> Result<()> {
        if change(&self.cluster.placement.topology()).is_some()
            && let Some(next) = change(&self.read_topology().await?)
        {
            self.write_topology(next).await?;
        }
        Ok(())
    }

    pub(super) fn record_absences(&self, old: &Topology, new: &Topology) {
        for node in new.staying() {
            let change = match (old.away.contains(&node), new.away.contains(&node)) {
                (false, true) => "stays away, so other nodes take its replicas if they can",
                (true, false) => "no longer counts as away, and gets its share of the replicas",
                (true, true) if holds(old, node) && !holds(new, node) => {
                    "is away, and all its replicas were rebuilt on other nodes"
                }
                _ => continue,
            };
            self.cluster.record_event(
                EventKind::Membership,
                node,
                &format!("node {node} {change}"),
            );
        }
    }

    /// The system group's leader reports the replicas that cannot be rebuilt. Returns their nodes.
    fn report(
        &self,
        before: &BTreeSet<u64>,
        obstacles: impl Iterator<Item = (u64, (String, String))>,
    ) -> BTreeSet<u64> {
        let event_loop = &self.cluster.event_loop;
        let problems = &event_loop.loops().node.problems;
        let mut reported = BTreeSet::new();
        for (node, (cause, fix)) in obstacles.filter(|_| event_loop.leads(SYSTEM)) {
            problems.raise(PROBLEM, &format!("node {node}"), &cause, &fix);
            reported.insert(node);
        }
        for node in before.difference(&reported) {
            problems.clear(PROBLEM, &format!("node {node}"));
        }
        reported
    }
}
