//! Knows the snapshots that the statements and transactions of this node read.
//!
//! The node holds those that outlast the history window. With a window of 0, leaders retain old
//! versions only for open snapshots, and ask all nodes whether they have one.

use std::collections::BTreeSet;
use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError, Weak};
use std::time::Instant;

/// See the module's documentation.
#[derive(Default)]
pub struct OpenSnapshots(Mutex<State>);

#[derive(Default)]
struct State {
    /// Also those of some snapshots that have ended.
    stamps: Vec<Weak<AtomicU64>>,
    /// Until then, a reader that has no stamp here may go on.
    assumed_until: Option<Instant>,
}

impl State {
    fn forget_ended(&mut self) {
        self.stamps.retain(|stamp| stamp.strong_count() > 0);
    }
}

impl OpenSnapshots {
    /// The snapshot is open while the result exists. `ts` is 0 if the caller stores it later.
    pub fn open(&self, ts: u64) -> Arc<AtomicU64> {
        let stamp = Arc::new(AtomicU64::new(ts));
        let mut state = self.state();
        if state.stamps.len() == state.stamps.capacity() {
            state.forget_ended();
            let open = state.stamps.len();
            state.stamps.reserve(open);
        }
        state.stamps.push(Arc::downgrade(&stamp));
        stamp
    }

    /// For a reader that does not report its end.
    pub fn assume_open(&self, until: Instant) {
        let mut state = self.state();
        state.assumed_until = Some(until).max(state.assumed_until);
    }

    pub fn has_any(&self, now: Instant) -> bool {
        let mut state = self.state();
        state.forget_ended();
        !state.stamps.is_empty() || Some(now) < state.assumed_until
    }

    /// The timestamps of the open snapshots that have one yet.
    pub fn stamps(&self) -> BTreeSet<u64> {
        let state = self.state();
        let open = state.stamps.iter().filter_map(Weak::upgrade);
        open.map(|stamp| stamp.load(Ordering::Relaxed))
            .filter(|ts| *ts > 0)
            .collect()
    }

    fn state(&self) -> MutexGuard<'_, State> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn ended_snapshots_leave_nothing_behind() {
        let snapshots = OpenSnapshots::default();
        let long = snapshots.open(7);
        for ts in 8..10_000 {
            snapshots.open(ts);
        }
        assert!(snapshots.state().stamps.len() < 10);
        assert_eq!(snapshots.stamps(), BTreeSet::from([7]));
        drop(long);
        assert!(!snapshots.has_any(Instant::now()));
    }
}
