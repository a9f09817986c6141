//! The schema version of an earlier time, from the history of the system group's version row.

use std::sync::Arc;

use tokio::time::Instant;

use super::Schema;
use kernel_base::error::Result;
use kernel_base::schema_version::version_of;
use kernel_host::peers::placement::SYSTEM;
use kernel_host::tasks::spawn_blocking;
use kernel_replication::txn_manager::gone;
use kernel_sql::transaction::schema_version_key;
use kernel_storage::StateSnapshot;

impl Schema {
    /// The version at the commit stamp `ts`. No schema change gets an earlier stamp after this.
    pub async fn version_at(&self, ts: u64, deadline: Instant) -> Result<u64> {
        let store = self.snapshots.open(&[SYSTEM], ts, Arc::default(), deadline);
        let mut store = store.await?;
        let read = spawn_blocking(move || store.schema_version(&[SYSTEM])).await;
        read.unwrap_or_else(|_| Err(gone()))
    }

    /// As `version_at`, for a plan of the version `planned`, to which all later ones are alike.
    /// It needs no request if this node has a replica of the system group that knows the answer.
    pub async fn version_up_to(&self, planned: u64, ts: u64, deadline: Instant) -> Result<u64> {
        match self.local_version_up_to(planned, ts) {
            Some(version) => Ok(version),
            None => Box::pin(self.version_at(ts, deadline)).await,
        }
    }

    /// Versions are applied in their order. So a replica has the version of `ts` if it has a row
    /// with a later stamp. The leader reports what a failed read of this replica would have.
    fn local_version_up_to(&self, planned: u64, ts: u64) -> Option<u64> {
        let store = self.cluster.event_loop.store(SYSTEM)?;
        let key = schema_version_key();
        let newest = store.get(&key).ok()??;
        if newest.ts > ts {
            let then = store.get_near(&key, ts).ok()??;
            return Some(version_of(Some(&then.value[..])));
        }
        Some(version_of(Some(&newest.value[..]))).filter(|version| *version >= planned)
    }
}
