//! The memory of a leader's caches.

use super::Executor;
use crate::partition::{MemoryUse, ReplicaConfig};
use kernel_storage::StateStore;

impl<S: StateStore> Executor<S> {
    pub(crate) fn memory_uses(&self, config: &ReplicaConfig) -> [MemoryUse; 5] {
        [
            MemoryUse::new("row_cache", self.overlay.bytes(), config.overlay_bytes_max),
            MemoryUse {
                name: "key_filters",
                bytes: self.overlay.filter_bytes() as u64,
                bound_bytes: None,
            },
            MemoryUse::new(
                "stored_responses",
                self.sessions.bytes(),
                config.reply_bytes_max,
            ),
            MemoryUse {
                name: "recent_changes",
                bytes: self.changes.bytes() as u64,
                bound_bytes: None,
            },
            MemoryUse::new(
                "watched_keys",
                self.waits.watched_bytes(),
                config.watched_bytes_max,
            ),
        ]
    }

    /// Frees a part of the caches, because the node is short of memory.
    pub(crate) fn give_way(&mut self) {
        self.overlay.give_way();
        self.sessions.give_way();
    }
}
