//! Lets a short query go on after a read of its snapshot has missed, as a short read does.
//!
//! The read gets no rows, and the run finds its other needs. One round then fetches all lookups of
//! a join or a subquery. After such a guess, the run can only read the snapshot: every other call
//! fails in `Known::check`, so it takes no lock. Nor does it add to the transaction's read set.

use super::{Known, Snapshot, View};
use crate::txn_manager::store::Intent;
use kernel_base::error::Result;

/// A run with so many needs ends at its next read. Each is a request of its own.
const NEEDS_MAX: usize = 256;

impl Known {
    /// The snapshot, if a read with this intent may be a guess. A thread waits for its rows instead.
    pub(super) fn snapshot_for_guesses(&self, intent: Intent) -> Option<Snapshot> {
        let View::Snapshot(at) = &self.view else {
            return None;
        };
        let goes_on = self.needs.is_empty() || self.guesses > 0 && self.needs.len() < NEEDS_MAX;
        let may_guess = self.may_guess && intent == Intent::Look && self.ask.is_none();
        (may_guess && goes_on).then(|| Snapshot {
            validated: at.validated && self.guesses == 0,
            ..at.clone()
        })
    }

    /// The result of `read`, or no rows if it has missed.
    pub(super) fn read_or_guess<T: Default>(
        &mut self,
        read: impl FnOnce(&mut Self) -> Result<T>,
    ) -> Result<T> {
        let earlier = std::mem::take(&mut self.needs);
        let result = self.check().and_then(|()| read(self));
        let missed = std::mem::replace(&mut self.needs, earlier);
        if missed.is_empty() {
            return result;
        }
        self.guesses += 1;
        for need in missed {
            if !self.needs.contains(&need) {
                self.needs.push(need);
            }
        }
        Ok(T::default())
    }
}
