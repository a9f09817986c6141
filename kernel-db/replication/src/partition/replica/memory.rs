//! The memory of a replica's caches and queues.

use super::Replica;
use kernel_storage::StateStore;

/// One cache or queue.
#[derive(Clone, Copy, Debug)]
pub struct MemoryUse {
    pub name: &'static str,
    pub bytes: u64,
    /// None if the bound is not one number.
    pub bound_bytes: Option<u64>,
}

impl MemoryUse {
    pub(crate) fn new(name: &'static str, bytes: usize, bound_bytes: usize) -> Self {
        Self {
            name,
            bytes: bytes as u64,
            bound_bytes: Some(bound_bytes as u64),
        }
    }
}

impl<S: StateStore> Replica<S> {
    pub fn memory_uses(&self) -> Vec<MemoryUse> {
        let config = &self.config;
        let unapplied: u64 = self.applying.iter().map(|(_, bytes)| bytes).sum();
        let mut uses = vec![
            MemoryUse::new(
                "log_cache",
                self.driver.cached_bytes(),
                config.log_cache_bytes_max,
            ),
            MemoryUse::new(
                "uncommitted_entries",
                self.driver.uncommitted_bytes(),
                config.uncommitted_bytes_max,
            ),
            MemoryUse::new(
                "unapplied_entries",
                unapplied as usize,
                config.apply_backlog_bytes_max as usize,
            ),
        ];
        if let Some(executor) = &self.executor {
            uses.extend(executor.memory_uses(config));
        }
        uses
    }

    /// While the node is short of memory, each tick empties the log cache and a part of the row
    /// cache.
    pub(super) fn give_way(&mut self) {
        if !(self.config.is_memory_short)() {
            return;
        }
        self.driver.empty_cache();
        if let Some(executor) = &mut self.executor {
            executor.give_way();
        }
    }
}
