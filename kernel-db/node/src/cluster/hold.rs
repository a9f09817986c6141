//! Keeps the node's open snapshots readable beyond the history window.
//!
//! A statement or a transaction may last for any time. Once its snapshot has used up a quarter of
//! the window, the node adds it to the [kept moments](super::kept) as a hold, and renews that until
//! the snapshot ends. Short work therefore writes nothing. A hold retains only the versions that its
//! snapshot sees, which is at most one for each row.
//!
//! A hold may fail, and a purge ends it. Neither can spoil a result, because a store refuses a
//! read whose history it lacks.

use std::collections::{BTreeMap, BTreeSet};
use std::rc::Rc;
use std::time::Duration;

use tokio::time::{Instant, sleep};

use super::{HOLD_TIME, HOLDS_MAX, KeptList, MAINTENANCE_TIMEOUT, Snapshots};
use kernel_base::error::Result;
use kernel_host::clock::wall_us;

/// The other holds stay free for mounts, restores and rollbacks.
const SNAPSHOT_HOLDS_MAX: usize = HOLDS_MAX / 2;
/// The pause between two looks is a tenth of the history window, within these bounds.
const PAUSE_MIN: Duration = Duration::from_millis(500);
const PAUSE_MAX: Duration = Duration::from_secs(10);

/// The id of each stamp's hold.
type Holds = BTreeMap<u64, u64>;

impl Snapshots {
    /// Runs on one event loop, until the node stops.
    pub async fn hold_open_ones(self: Rc<Self>) {
        let window = self.cluster.config.history_kept();
        let mut seen = BTreeSet::new();
        let mut holds = Holds::new();
        let mut renew_at = Instant::now();
        loop {
            sleep((window / 10).clamp(PAUSE_MIN, PAUSE_MAX)).await;
            let open = self.cluster.event_loop.loops().node.open_snapshots.stamps();
            let now_us = wall_us().unsigned_abs();
            let old_us = now_us.saturating_sub((window / 4).as_micros() as u64);
            // A quiet cluster gives even a new snapshot an old stamp, so it must be seen twice.
            let long = open.intersection(&seen).filter(|ts| **ts < old_us);
            let id_of = |ts: &u64| holds.get(ts).copied().unwrap_or_else(rand::random);
            let wanted: Holds = long.map(|ts| (*ts, id_of(ts))).collect();
            seen = open;
            if wanted == holds && (wanted.is_empty() || Instant::now() < renew_at) {
                continue;
            }
            renew_at = match self.replace_holds(&holds, &wanted).await {
                Ok(()) => Instant::now() + HOLD_TIME / 4,
                // The next look tries again. A hold that has ended expires at its usual time.
                Err(error) => {
                    tracing::debug!("could not hold the open snapshots: {error}");
                    Instant::now()
                }
            };
            holds = wanted;
        }
    }

    /// The system group's leader removes the expired holds, as it does after a crash of this node.
    async fn replace_holds(&self, old: &Holds, new: &Holds) -> Result<()> {
        let until_us = wall_us().unsigned_abs() + HOLD_TIME.as_micros() as u64;
        let change = |list: &mut KeptList, _: &mut _| {
            for kept in &mut list.moments {
                if old.values().any(|id| *id == kept.id) {
                    kept.expires_us = Some(0);
                }
            }
            for (ts, id) in new {
                // A full list refuses only new holds. Their snapshots end with the window.
                let _ = list.hold(*ts, *id, until_us, SNAPSHOT_HOLDS_MAX);
            }
            Ok(())
        };
        let deadline = Instant::now() + MAINTENANCE_TIMEOUT;
        self.change_kept(deadline, change).await
    }
}
