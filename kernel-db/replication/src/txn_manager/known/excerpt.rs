//! The part of the cache that travels with a statement to a leader on another node.

use std::sync::Arc;

use super::{Held, Known, Snapshot, View};
use crate::txn::messages::{CacheExcerpt, HeldKey};
use crate::txn_manager::Limits;

impl Known {
    /// All that a run at the leader of `group` consults. None if the transaction has row ids left
    /// there, which it must use first.
    pub fn excerpt(&self, group: u32) -> Option<CacheExcerpt> {
        let mut drawn = self.drawn.iter();
        if drawn.any(|((of, _), drawn)| *of == group && drawn.has_any()) {
            return None;
        }
        let held = self.held.iter().filter(|((of, _), _)| *of == group);
        let held = held.map(|((_, key), held)| HeldKey {
            key: key.clone(),
            mode: held.mode.into(),
            checked: held.checked,
            value: held.value.clone(),
        });
        let reads = self.spans.get(&group).into_iter().flatten();
        Some(CacheExcerpt {
            since: self.view.snapshot_ts(),
            validated: self.is_validated(),
            held: held.collect(),
            reads: reads.cloned().collect(),
            room_for_locks: self.room_for_locks() as u64,
        })
    }

    /// A cache that serves only [`super::LeaderRows`]: its snapshot has no sources.
    pub fn from_excerpt(group: u32, excerpt: CacheExcerpt, limits: Limits) -> Self {
        let locks = (excerpt.room_for_locks as usize).saturating_mul(2);
        let mut known = Self::new(Limits { locks, ..limits });
        if let Some(ts) = excerpt.since {
            known.view = View::Snapshot(Snapshot {
                ts,
                taken_us: ts,
                sources: Arc::default(),
                open: None,
                first_updater_wins: true,
                validated: excerpt.validated,
            });
        }
        for locked in excerpt.held {
            let held = Held {
                mode: locked.mode(),
                checked: locked.checked,
                value: locked.value,
                number: 0,
            };
            known.held.insert((group, locked.key), held);
        }
        known.spans.entry(group).or_default().extend(excerpt.reads);
        known
    }
}
