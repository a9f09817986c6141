//! Switches the node to its program's protocol version when all nodes have that program.
//! `kernel_host::peers::versions` has the rules.

use std::rc::Rc;
use std::time::Duration;

use super::membership::Membership;
use crate::cluster::Cluster;
use crate::protocol::PROTOCOL;
use crate::system_tables::{ClusterStatus, VERSIONS};
use kernel_base::error::Result;
use kernel_host::monitor::EventKind;
use kernel_host::peers::versions::Versions;
use kernel_sql::Value;

/// The pause between polls doubles from the first to the last. A new cluster starts at the older
/// version too, because a node cannot tell it from a mixed one, and should switch at once.
const PAUSE_MIN: Duration = Duration::from_millis(10);
const PAUSE_MAX: Duration = Duration::from_secs(1);

/// The task that finishes a rolling upgrade on this node.
pub struct Upgrade {
    cluster: Rc<Cluster>,
    membership: Rc<Membership>,
    status: Rc<ClusterStatus>,
}

impl Upgrade {
    pub fn new(
        cluster: &Rc<Cluster>,
        membership: &Rc<Membership>,
        status: &Rc<ClusterStatus>,
    ) -> Rc<Self> {
        Rc::new(Self {
            cluster: Rc::clone(cluster),
            membership: Rc::clone(membership),
            status: Rc::clone(status),
        })
    }

    /// Runs on the first loop, and ends when the program's version is active.
    pub async fn run(self: Rc<Self>) {
        let stored = &self.cluster.event_loop.loops().node.versions;
        let mut pause = PAUSE_MIN;
        while stored.get().active < PROTOCOL {
            let before = stored.get();
            if let Err(error) = self.poll_versions().await {
                tracing::info!("cannot switch to protocol version {PROTOCOL} yet: {error}");
            }
            if stored.get() == before {
                tokio::time::sleep(pause).await;
                pause = PAUSE_MAX.min(pause * 2);
            } else {
                pause = PAUSE_MIN;
            }
        }
    }

    async fn poll_versions(&self) -> Result<()> {
        let (own, stored) = (
            self.cluster.config.node_id,
            &self.cluster.event_loop.loops().node.versions,
        );
        // A node that is added after this read meets the floors that the poll finds.
        let topology = self.membership.read_topology().await?;
        let rows = self.status.gathered_rows(VERSIONS).await;
        let reported: Vec<(u64, Versions)> = rows.iter().filter_map(|row| decode(row)).collect();
        let others = topology.nodes.iter().filter(|node| node.id != own);
        let others: Vec<Option<Versions>> = others
            .map(|node| reported.iter().find(|(id, _)| *id == node.id))
            .map(|found| found.map(|(_, versions)| *versions))
            .collect();
        let before = stored.get();
        let next = before.after(&others);
        stored.raise(next.floor, next.active)?;
        if next.active > before.active && !stored.is_new {
            let detail = format!("node {own} uses protocol version {}", next.active);
            self.cluster
                .record_event(EventKind::Membership, own, &detail);
        }
        Ok(())
    }
}

fn decode(row: &[Value]) -> Option<(u64, Versions)> {
    let number = |column: usize| u32::try_from(row.get(column)?.as_int()?).ok();
    let versions = Versions {
        newest: number(1)?,
        floor: number(2)?,
        active: number(3)?,
    };
    Some((number(0)?.into(), versions))
}
