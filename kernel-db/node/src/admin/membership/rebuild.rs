//! Rebuilds this node's damaged replicas from their peers.
//!
//! The node marks a quarantined replica in the topology. The ordinary moves then take it out of its
//! group. The node deletes it and removes the mark, and another move restores the number of
//! replicas. Each step follows from the topology and the disk, so it continues after a crash.

use std::sync::Arc;
use std::time::Duration;

use tokio::time::Instant;

use super::Membership;
use super::ReadTopology;
use crate::cluster::MaintenanceWork;
use crate::monitor::EventKind;
use crate::protocol::maintain;
use kernel_base::error::Result;
use kernel_base::topology::{SYSTEM, Topology};

/// How long a group may take to show that it works without this node.
const PROBE_TIMEOUT: Duration = Duration::from_secs(2);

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
        let of = match group {
            SYSTEM => "the system group".to_owned(),
            group => format!("partition {}", group - 1),
        };
        let detail = format!("the replica of {of} on node {node} {change}");
        self.cluster
            .record_event(EventKind::Membership, node, &detail);
    }
}
