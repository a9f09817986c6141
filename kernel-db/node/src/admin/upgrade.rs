//! Switches the node to its program's protocol version when all nodes have that program, and
//! provides `dbos.versions`. `crate::peers::versions` has the rules.

use std::rc::Rc;
use std::time::Duration;

use crate::gateway::Gateway;
use crate::monitor::EventKind;
use crate::peers::versions::Versions;
use crate::protocol::PROTOCOL;
use kernel_base::error::Result;
use kernel_sql::Value;

pub(crate) const VERSIONS: &str = "versions";
const POLL_INTERVAL: Duration = Duration::from_secs(1);

impl Gateway {
    /// Runs on the first loop, and ends when the program's version is active.
    pub(crate) async fn finish_upgrade(self: Rc<Self>) {
        while self.core.loops().versions.get().active < PROTOCOL {
            tokio::time::sleep(POLL_INTERVAL).await;
            if let Err(error) = self.poll_versions().await {
                tracing::warn!("cannot switch to protocol version {PROTOCOL} yet: {error}");
            }
        }
    }

    async fn poll_versions(&self) -> Result<()> {
        let (own, stored) = (self.config.node_id, &self.core.loops().versions);
        // A node that is added after this read meets the floors that the poll finds.
        let topology = self.read_topology().await?;
        let rows = self.gathered_rows(VERSIONS).await;
        let reported: Vec<(u64, Versions)> = rows.iter().filter_map(|row| decode(row)).collect();
        let others = topology.nodes.iter().filter(|node| node.id != own);
        let others: Vec<Option<Versions>> = others
            .map(|node| reported.iter().find(|(id, _)| *id == node.id))
            .map(|found| found.map(|(_, versions)| *versions))
            .collect();
        let before = stored.get();
        let next = before.after(&others);
        stored.raise(next.floor, next.active)?;
        if next.active > before.active {
            let detail = format!("node {own} uses protocol version {}", next.active);
            self.record_event(EventKind::Membership, own, &detail);
        }
        Ok(())
    }

    /// This node's row of `dbos.versions`.
    pub(crate) fn version_row(&self) -> Vec<Value> {
        let versions = self.core.loops().versions.get();
        let numbers = [versions.newest, versions.floor, versions.active].map(u64::from);
        let numbers = [self.config.node_id].into_iter().chain(numbers);
        numbers
            .map(|number| Value::Int4(i32::try_from(number).unwrap_or(i32::MAX)))
            .collect()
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
