//! Pushdown for the long reads of a transaction, at the transaction's own snapshot.

use std::sync::Arc;
use std::sync::atomic::AtomicBool;

use super::Cluster;
use super::store::ClusterStore;
use kernel_base::error::Result;
use kernel_base::pushdown::{Pushdown, Quota, Replica, Request, Slices};
use kernel_base::transaction::Slot;
use kernel_replication::partition::attached::with_chunks;
use kernel_replication::txn_manager::{Fresh, SnapshotScans, Source};
use kernel_storage::StateSnapshot;

struct Scans {
    store: ClusterStore,
    /// The groups that other nodes serve.
    remote: Vec<u32>,
    has_scanned: bool,
    /// Without a history window, only the leaders retain old versions.
    followers_have_history: bool,
}

impl Cluster {
    /// None if this node has lost a replica that had promised the snapshot.
    pub(super) fn snapshot_scans(
        &self,
        mut snapshot: Fresh,
        cancel: Arc<AtomicBool>,
    ) -> Option<Box<dyn SnapshotScans>> {
        let mut remote = Vec::new();
        for (&group, source) in &mut snapshot.sources {
            match *source {
                // The event loop does not read an old snapshot itself, but a thread may.
                Source::Node(far) if far.node == self.config.node_id => {
                    let store = self.event_loop.store(group)?;
                    *source = Source::Here(with_chunks(store, snapshot.ts).ok()?);
                }
                Source::Node(_) => remote.push(group),
                Source::Here(_) => {}
            }
        }
        Some(Box::new(Scans {
            store: self.store_of(snapshot, cancel),
            remote,
            has_scanned: false,
            followers_have_history: self.config.history_window_s > 0,
        }))
    }
}

impl Pushdown for Scans {
    fn start(&mut self, request: Request) -> Result<Vec<Box<dyn Slices>>> {
        self.has_scanned = true;
        self.store.start(request)
    }

    fn replicas(&mut self, slot: Option<Slot>) -> Vec<(u32, Option<Arc<dyn Replica>>)> {
        self.store.replicas(slot)
    }

    fn await_replicas(&mut self, rows: u64) {
        self.store.await_replicas(rows);
    }

    fn enter_branch(&mut self, branch: kernel_base::branch::Branch) {
        self.store.enter_branch(branch);
    }

    fn quota(&mut self) -> Arc<Quota> {
        self.store.quota()
    }
}

impl SnapshotScans for Scans {
    fn local_state(&self, group: u32) -> Option<Arc<dyn StateSnapshot>> {
        self.followers_have_history
            .then(|| self.store.state_here(group))?
    }

    /// The gateway checks the statement's plan against the schema versions that other nodes have
    /// reported. A page reports the version and a slice does not, so this reads one page of each.
    fn finish(&mut self) -> Result<()> {
        if self.has_scanned {
            self.store.schema_version(&self.remote)?;
        }
        Ok(())
    }
}
