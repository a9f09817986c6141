//! The tables that a snapshot lacks because a large transaction is committing to them.
//!
//! A snapshot normally waits for every transaction that is prepared below its timestamp (I12). A
//! large transaction stays prepared for seconds or minutes. A reader may therefore ask the leaders
//! to pass it. They then name its tables, and the snapshot is exact for all others. A read of a
//! named table fails with `Restart::TableBusy`, and the gateway runs the statement again on a
//! snapshot that has waited.

use std::sync::Arc;

use super::messages::{schema_version_key, user_table_of};
use kernel_base::error::{Error, Restart, Result};

/// What a snapshot does about a large transaction that is prepared below it.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum LargeCommits {
    #[default]
    Await,
    Pass,
}

/// Storage ids in ascending order. If there are any, the kernel's own tables count as busy too.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct BusyTables(Option<Arc<[u32]>>);

impl BusyTables {
    pub fn ids(&self) -> &[u32] {
        self.0.as_deref().unwrap_or_default()
    }

    pub fn is_empty(&self) -> bool {
        self.0.is_none()
    }

    /// Fails for a key, or the start of a range, that the snapshot may lack. The schema version is
    /// exempt: a schema change locks the tables whose plans it invalidates.
    #[inline]
    pub fn check(&self, key: &[u8]) -> Result<()> {
        let Some(ids) = &self.0 else {
            return Ok(());
        };
        let is_busy = match user_table_of(key) {
            Some(table) => ids.binary_search(&table).is_ok(),
            None => *key != schema_version_key(),
        };
        if is_busy {
            let message = "a large transaction is committing to the table";
            return Err(Error::restart(Restart::TableBusy, message));
        }
        Ok(())
    }
}

impl FromIterator<u32> for BusyTables {
    fn from_iter<I: IntoIterator<Item = u32>>(ids: I) -> Self {
        let mut ids = Vec::from_iter(ids);
        ids.sort_unstable();
        ids.dedup();
        Self((!ids.is_empty()).then(|| ids.into()))
    }
}
