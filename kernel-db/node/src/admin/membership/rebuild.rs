//! Rebuilds this node's damaged replicas from their peers.
//!
//! The node marks a quarantined replica in the topology. The ordinary moves then take it out of its
//! group. The node deletes it and removes the mark, and another move restores the number of
//! replicas. Each step follows from the topology and the disk, so it continues after a crash.
//!
//! A damaged follower is marked without a quarantine, so it votes until the move has removed it.

use std::sync::Arc;
use std::time::Duration;

use tokio::time::Instant;

use super::Membership;
use super::{ReadTopology, group_name};
use crate::admin::scrub::digests;
use crate::cluster::MaintenanceWork;
use crate::protocol::{Scrub, maintain};
use kernel_api::NodeProblem;
use kernel_base::error::{Error, Result};
use kernel_base::topology::Topology;
use kernel_host::monitor::EventKind;
use kernel_host::tasks::join_all;

/// How long a group may take to show that it works without this node.
const PROBE_TIMEOUT: Duration = Duration::from_secs(2);
const PROBLEM: NodeProblem = NodeProblem::ReplicaDamaged;

impl Membership {
    /// Takes the next step for each replica. `quarantined` must have been listed before `topology`
    /// was read.
    pub(super) async fn rebuild(&self, topology: &Topology, quarantined: &[u32]) -> Result<()> {
        let node = self.cluster.config.node_id;
        for &group in quarantined {
            if !topology.concerns(group, node) {
                self.cluster.event_loop.discard(group)?;
            } else if let Some(marked) = topology.mark_damaged(group, node)
                && self.has_quorum(group).await
            {
                self.write_topology(marked).await?;
                self.record_rebuild(group, "is damaged and leaves its group");
                return Ok(());
            }
        }
        for group in self.cluster.placement.groups() {
            if self.damage(group).is_some()
                && !self.cluster.event_loop.leads(group)
                && let Some(marked) = topology.mark_damaged(group, node)
                && self.others_can_rebuild(topology, group).await
            {
                self.write_topology(marked).await?;
                self.record_rebuild(group, "is damaged and leaves its group");
                return Ok(());
            }
        }
        let is_deleted = |group: &u32| {
            self.cluster.event_loop.owns(*group)
                && !topology.concerns(*group, node)
                && self.cluster.event_loop.group(*group).is_none()
                && !self.cluster.event_loop.quarantined_groups().contains(group)
        };
        if let Some(group) = topology.damaged_on(node).find(is_deleted) {
            self.write_topology(topology.unmark_damaged(group)).await?;
            self.record_rebuild(group, "was deleted, and a new one takes its place");
        }
        Ok(())
    }

    fn damage(&self, group: u32) -> Option<Error> {
        self.cluster.event_loop.group(group)?.store.damage()
    }

    /// True if the other voters that run are a majority, and one of them knows of no damage.
    async fn others_can_rebuild(&self, topology: &Topology, group: u32) -> bool {
        let voters = topology.voters(group);
        let others = voters
            .iter()
            .filter(|node| **node != self.cluster.config.node_id);
        let probes = others.map(|node| {
            digests::ask(
                &self.cluster,
                *node,
                Scrub {
                    group,
                    ..Scrub::default()
                },
            )
        });
        let running: Vec<_> = join_all(probes).await.into_iter().flatten().collect();
        running.len() * 2 > voters.len() && running.iter().any(|other| !other.is_damaged)
    }

    /// Each damaged replica of this loop is a problem until it is deleted.
    pub(super) fn report_damage(&self, quarantined: &[u32]) {
        let (event_loop, topology) = (&self.cluster.event_loop, self.cluster.placement.topology());
        let problems = &event_loop.loops().node.problems;
        for group in self
            .cluster
            .placement
            .groups()
            .filter(|group| event_loop.owns(*group))
        {
            let cause = match self.damage(group) {
                Some(damage) => format!("the replica is damaged: {}", damage.message()),
                None if quarantined.contains(&group) => {
                    "the replica is damaged, and was stopped".to_owned()
                }
                None => {
                    problems.clear(PROBLEM, &group_name(group));
                    continue;
                }
            };
            let fix = if topology.voters(group).len() > 1 {
                "it is rebuilt once the other replicas run: `dbos up` starts stopped nodes"
            } else {
                "it has no other copy, so restore a backup into a new cluster: \
                 `dbos cluster up --name NEW`, then `dbos backup restore STORE --name NEW`"
            };
            problems.raise(PROBLEM, &group_name(group), &cause, fix);
        }
    }

    /// A leader responds to a read only while a majority follows it.
    async fn has_quorum(&self, group: u32) -> bool {
        let read = MaintenanceWork {
            txn: Arc::new(ReadTopology),
            wire: maintain::Work::TopologyRead(true),
        };
        let deadline = Instant::now() + PROBE_TIMEOUT;
        self.cluster.maintain(group, &read, deadline).await.is_ok()
    }

    fn record_rebuild(&self, group: u32, change: &str) {
        let node = self.cluster.config.node_id;
        let of = group_name(group);
        let detail = format!("the replica of {of} on node {node} {change}");
        self.cluster
            .record_event(EventKind::Membership, node, &detail);
    }
}
