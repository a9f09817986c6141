//! Reads of a single partition, whatever the slots of the keys.

use bytes::Bytes;

use super::ClusterStore;
use kernel_base::error::Result;
use kernel_base::transaction::{Scan, Slot, Store};

/// One partition of a `ClusterStore`.
pub struct OnePartition<'a> {
    pub(super) store: &'a mut ClusterStore,
    pub(super) group: u32,
}

impl Store for OnePartition<'_> {
    fn get(&mut self, key: &[u8], _slot: Option<Slot>) -> Result<Option<Bytes>> {
        self.store.point(self.group, key)
    }

    fn scan(&mut self, scan: Scan<'_>, out: &mut Vec<(Bytes, Bytes)>) -> Result<()> {
        self.store.range(self.group, scan, out)
    }
}
