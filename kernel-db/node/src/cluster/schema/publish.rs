//! Makes a committed schema change known to all nodes, before its client gets the response.
//!
//! A node that misses the notification meets the new version in a partition. A *partial* change has
//! left out the version rows of some partitions. So unless every node confirms such a change, the
//! gateway writes those rows after all.

use std::rc::Rc;
use std::sync::Arc;
use std::time::Duration;

use futures::future::LocalBoxFuture;
use tokio::time::Instant;

use super::{MAINTENANCE_TIMEOUT, Schema};
use crate::cluster::RETRY_PAUSE;
use crate::protocol::{Publish, answer, call};
use kernel_base::error::{Error, Result};
use kernel_base::format::Format;
use kernel_host::monitor::EventKind;
use kernel_host::peers::OnLoss;
use kernel_host::tasks::{join_all, spawn_local};
use kernel_replication::txn_manager::{Bounds, gone};
use kernel_sql::schema::CommitRows;

/// For notifying the other nodes of a new version. A node that is down finds out by itself.
const PUBLISH_TIMEOUT: Duration = Duration::from_secs(1);

impl Schema {
    /// False if a change must write the version rows of all partitions, whatever it changes. A node
    /// that is not connected would not confirm.
    pub fn may_leave_out_partitions(&self) -> bool {
        let peers = &self.cluster.peers;
        let versions = self.cluster.event_loop.loops().node.versions.get();
        self.of_branch.is_none()
            && Format::PartialVersionRows.is_writable(versions.active)
            && peers.nodes().into_iter().all(|node| peers.connected(node))
    }

    /// Publishes a change that has written the version rows of all partitions.
    pub async fn publish(self: &Rc<Self>, committed: CommitRows) {
        // It fails only when the node stops.
        let _ = self.announce(committed, false).await;
    }

    /// Publishes a partial change. An error has the class Unknown.
    pub async fn publish_partial(self: &Rc<Self>, committed: CommitRows) -> Result<()> {
        self.announce(committed, true).await.map_err(|error| {
            Error::unknown(format!(
                "the schema change is committed, but a node may not know it yet: {error}"
            ))
        })
    }

    /// Then removes the change's garbage in the background. It runs as a task of its own, so that it
    /// also ends when the client is gone.
    fn announce(
        self: &Rc<Self>,
        committed: CommitRows,
        is_partial: bool,
    ) -> LocalBoxFuture<'static, Result<()>> {
        if let Some(summary) = &committed.summary {
            let node = self.cluster.config.node_id;
            self.cluster
                .record_event(EventKind::SchemaChange, node, summary);
        }
        let schema = Rc::clone(self);
        let known = self.catalog();
        let after_restore = known.version < committed.version && known.restore().is_some();
        let task = tokio::task::spawn_local(async move {
            let is_confirmed = schema.notify_all(committed.version).await;
            if is_partial && !is_confirmed {
                schema.complete_version_rows().await?;
            }
            // Temporary objects come and go often, so `collect_garbage` removes theirs in batches.
            if committed.summary.is_some() {
                spawn_local(schema.retire(committed.garbage, after_restore));
            }
            Ok(())
        });
        Box::pin(async move { task.await.unwrap_or_else(|_| Err(gone())) })
    }

    /// True if every event loop of every node has confirmed that it has `version`.
    async fn notify_all(&self, version: u64) -> bool {
        let peers = &self.cluster.peers;
        let notify = |node| {
            let body = call::Body::Publish(Publish { version });
            peers.call(node, body, OnLoss::Retry)
        };
        let others = join_all(peers.nodes().into_iter().map(notify));
        let others = tokio::time::timeout(PUBLISH_TIMEOUT, others);
        let this_node = self.catch_up_node(version, Instant::now() + MAINTENANCE_TIMEOUT);
        let (others, this_node) = tokio::join!(others, this_node);
        let Ok(responses) = others else {
            return false;
        };
        let mut responses = responses.into_iter();
        this_node.is_ok() && responses.all(|own| matches!(own, Ok(Ok(answer::Body::Reply(_)))))
    }

    /// Copies the system group's version row to all partitions. It outlasts an election, because the
    /// node that has not confirmed may have led some of them.
    async fn complete_version_rows(&self) -> Result<()> {
        let patience = Duration::from_millis(self.cluster.config.leader_wait_ms);
        let deadline = Instant::now() + patience.max(MAINTENANCE_TIMEOUT);
        let bounds = Bounds {
            cancel: Arc::default(),
            deadline: deadline.into_std(),
            overtime: Default::default(),
            lock_wait: None,
            branch: None,
        };
        loop {
            match self.copy_version_row(&bounds).await {
                Err(_) if Instant::now() < deadline => tokio::time::sleep(RETRY_PAUSE).await,
                result => return result,
            }
        }
    }

    async fn copy_version_row(&self, bounds: &Bounds) -> Result<()> {
        let mut txn = self.txns.begin(0);
        if let Some(row) = txn.lock_version(bounds).await? {
            txn.write_schema(&row, Vec::new());
        }
        txn.commit_locked(None, bounds).await.map(drop)
    }
}
