//! Knows whether any statement or transaction of this node reads at a snapshot.
//!
//! With a history window of 0, leaders retain old versions only for such reads. They ask all nodes
//! whether one is still open.

use std::sync::{Arc, Mutex, PoisonError};
use std::time::Instant;

use kernel_replication::txn_manager::OpenSnapshot;

/// See the module's documentation.
#[derive(Default)]
pub struct OpenSnapshots {
    /// Each open snapshot has a clone.
    token: Arc<()>,
    /// Until then, a reader that has no token may go on.
    assumed_until: Mutex<Option<Instant>>,
}

impl OpenSnapshots {
    pub fn open(&self) -> OpenSnapshot {
        Some(Arc::clone(&self.token))
    }

    /// For a reader that does not report its end.
    pub fn assume_open(&self, until: Instant) {
        let mut assumed = self
            .assumed_until
            .lock()
            .unwrap_or_else(PoisonError::into_inner);
        *assumed = Some(until).max(*assumed);
    }

    pub fn has_any(&self, now: Instant) -> bool {
        let assumed = self
            .assumed_until
            .lock()
            .unwrap_or_else(PoisonError::into_inner);
        Arc::strong_count(&self.token) > 1 || Some(now) < *assumed
    }
}
