//! Computes the rows that a rollback keeps, while it holds the locks of all tables.

use std::collections::BTreeMap;
use std::sync::Arc;

use tokio::time::Instant;

use super::{LEADER_WITHIN, Rollbacks};
use crate::admin::steps::on_thread;
use kernel_base::error::{Error, Result};
use kernel_base::format::Format;
use kernel_base::transaction::Budget;
use kernel_replication::txn::messages::Write;
use kernel_sql::schema::WayBack;

impl Rollbacks {
    /// Returns the plan with its complete list of what is kept, and the writes for each group.
    pub(super) async fn amend(
        &self,
        mut way: WayBack,
        to_ts: u64,
    ) -> Result<(WayBack, BTreeMap<u32, Vec<Write>>)> {
        let deadline = Instant::now() + LEADER_WITHIN;
        let groups: Vec<u32> = self.cluster.placement.partition_groups().collect();
        let open = |ts| self.snapshots.open(&groups, ts, Arc::default(), deadline);
        let mut now = open(self.snapshots.fresh_stamp(deadline).await?).await?;
        let mut then = open(to_ts).await?;
        let mut env = self.cluster.txn_env(None);
        env.budget = Budget::until(Arc::default());
        let (way, changes) = on_thread(move || {
            let changes = way.amend_rows(&mut then, &mut now, &mut env)?;
            Ok((way, changes))
        })
        .await?;

        let active = self.cluster.event_loop.loops().node.versions.get().active;
        if !changes.is_empty() && !Format::RollbackAmendments.is_writable(active) {
            let what = "a rollback that keeps ended shares or opt-outs during an upgrade";
            return Err(Error::unsupported(what).hint("finish the upgrade"));
        }
        let mut amendments: BTreeMap<u32, Vec<Write>> = BTreeMap::new();
        for (key, slot, value) in changes {
            let owner = slot.map(|slot| self.cluster.placement.group_of(slot));
            let write = Write { key, value };
            for &group in groups
                .iter()
                .filter(|group| owner.is_none_or(|owner| owner == **group))
            {
                amendments.entry(group).or_default().push(write.clone());
            }
        }
        Ok((way, amendments))
    }
}
