//! Finds the last definitions of dropped objects, by a binary search in the catalogue's history.

use std::sync::Arc;

use tokio::time::Instant;

use super::{LEADER_WITHIN, Rollbacks, Target};
use crate::admin::steps::on_thread;
use kernel_base::error::Result;
use kernel_host::clock::wall_us;
use kernel_host::peers::placement::SYSTEM;
use kernel_sql::catalog::Catalog;
use kernel_sql::schema::{LastSeen, stored_version};

/// A stamp, and the newest catalogue that is known to be no later.
#[derive(Clone)]
struct Waypoint {
    ts: u64,
    catalog: Arc<Catalog>,
}

impl Rollbacks {
    /// Adds what the history has of the objects that were dropped between `then` and `now`.
    pub(super) async fn find_dropped(
        &self,
        then: &Target,
        now: &Arc<Catalog>,
        last_seen: &mut LastSeen,
    ) -> Result<()> {
        let wanted = last_seen.wanted(now, &then.catalog);
        if wanted.is_empty() {
            return Ok(());
        }
        let first = Waypoint {
            ts: then.ts,
            catalog: Arc::clone(&then.catalog),
        };
        let deadline = Instant::now() + LEADER_WITHIN;
        let last = Waypoint {
            ts: self.snapshots.fresh_stamp(deadline).await?,
            catalog: Arc::clone(now),
        };
        let mut spans = vec![(first, last)];
        while let Some((earlier, later)) = spans.pop() {
            let lost = LastSeen::lost_between(&wanted, &earlier.catalog, &later.catalog);
            if later.catalog.version <= earlier.catalog.version + 1 {
                last_seen.add(lost);
            } else if !lost.is_empty() && later.ts > earlier.ts + 1 {
                let middle = self.between(&earlier, &later).await?;
                spans.push((earlier, middle.clone()));
                spans.push((middle, later));
            }
        }
        Ok(())
    }

    async fn between(&self, earlier: &Waypoint, later: &Waypoint) -> Result<Waypoint> {
        let ts = earlier.ts.midpoint(later.ts);
        let deadline = Instant::now() + LEADER_WITHIN;
        let read = async {
            let store = self.snapshots.open(&[SYSTEM], ts, Arc::default(), deadline);
            let mut store = store.await?;
            let version = on_thread(move || stored_version(&mut store.only(SYSTEM))).await?;
            if version <= earlier.catalog.version {
                Ok(Arc::clone(&earlier.catalog))
            } else if version >= later.catalog.version {
                Ok(Arc::clone(&later.catalog))
            } else {
                self.snapshots.catalog_at(ts, deadline).await
            }
        };
        let window_us = self
            .cluster
            .config
            .history_window_s
            .saturating_mul(1_000_000);
        let is_expired = ts < wall_us().unsigned_abs().saturating_sub(window_us);
        let catalog = if is_expired {
            Arc::clone(&earlier.catalog)
        } else {
            match read.await {
                Err(error) if error.sqlstate() == sqlstate::SNAPSHOT_TOO_OLD => {
                    Arc::clone(&earlier.catalog)
                }
                read => read?,
            }
        };
        Ok(Waypoint { ts, catalog })
    }
}
