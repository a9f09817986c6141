//! The catalogue at a node, and the gateway's half of transactional DDL.
//!
//! DDL is a statement of an ordinary gateway transaction (`gateway/txn/open.rs`). Its commit writes
//! the changed objects to the system group. It writes the next version to the version row there, and
//! in the partitions that the change concerns. The gateway then notifies all nodes, which fetch what
//! has changed (`publish.rs`).
//!
//! Every statement that touches a partition meets that partition's version row, and is planned again
//! if something that it depends on has changed. Only the system group's row counts every change, so
//! it alone tells the version of an earlier time (`past.rs`).

mod branch;
mod ids;
mod keeper;
mod past;
mod publish;

use std::cell::{Cell, Ref, RefCell};
use std::ops::Range;
use std::rc::{Rc, Weak};
use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use futures::future::LocalBoxFuture;
use tokio::sync::Mutex;
use tokio::time::{Instant, timeout_at};

use super::{Branches, Cluster, MaintenanceWork, Snapshots};
use crate::protocol::maintain;
use kernel_base::error::Result;
use kernel_base::format::Format;
use kernel_base::schema_version::version_of;
use kernel_host::peers::placement::SYSTEM;
use kernel_replication::txn::messages::Guard;
use kernel_replication::txn_manager::TxnManager;
use kernel_sql::catalog::Catalog;
use kernel_sql::schema::{Refresh, SchemaWork, encode};
use kernel_sql::transaction::schema_version_key;
use kernel_storage::StateSnapshot;

/// For one step of maintenance that no client waits for.
pub const MAINTENANCE_TIMEOUT: Duration = Duration::from_secs(10);
/// A smaller page of the catalogue is parsed sooner than another one is fetched.
const LARGE_PAGE_BYTES: usize = 16 << 10;

/// One event loop's copy of the catalogue.
pub struct Schema {
    cluster: Rc<Cluster>,
    txns: Rc<TxnManager>,
    snapshots: Rc<Snapshots>,
    catalog: RefCell<Arc<Catalog>>,
    /// When this loop got that catalogue.
    since: Cell<Instant>,
    /// Held by the refresh that parses large changes.
    large_refresh: Mutex<()>,
    /// Ids that this loop has reserved and no transaction is using.
    spare_ids: Rc<RefCell<Vec<Range<u32>>>>,
    pub branches: Rc<Branches>,
    /// None for the trunk's.
    pub of_branch: Option<branch::OfBranch>,
    /// Those of the branches that this loop serves.
    followers: RefCell<Vec<Weak<Self>>>,
}

impl Schema {
    pub fn new(
        cluster: &Rc<Cluster>,
        txns: &Rc<TxnManager>,
        snapshots: &Rc<Snapshots>,
    ) -> Rc<Self> {
        Rc::new(Self {
            cluster: Rc::clone(cluster),
            txns: Rc::clone(txns),
            snapshots: Rc::clone(snapshots),
            catalog: RefCell::new(Arc::new(Catalog::new())),
            since: Cell::new(Instant::now()),
            large_refresh: Mutex::default(),
            spare_ids: Rc::default(),
            branches: Branches::new(snapshots),
            of_branch: None,
            followers: RefCell::default(),
        })
    }

    pub fn catalog(&self) -> Arc<Catalog> {
        Arc::clone(&self.catalog.borrow())
    }

    /// As `catalog`, without a reference count. The caller must not await while it holds this.
    #[inline]
    pub fn borrow_catalog(&self) -> Ref<'_, Arc<Catalog>> {
        self.catalog.borrow()
    }

    /// True if all nodes keep the starts of rights.
    pub fn dates_rights(&self) -> bool {
        let versions = self.cluster.event_loop.loops().node.versions.get();
        Format::RightStarts.is_writable(versions.active)
    }

    /// For how long this loop has had its catalogue.
    pub fn age(&self) -> Duration {
        self.since.get().elapsed()
    }

    pub fn work(
        &self,
        group: u32,
        work: SchemaWork,
        deadline: Instant,
    ) -> LocalBoxFuture<'_, Result<Bytes>> {
        Box::pin(async move {
            let work = MaintenanceWork {
                wire: maintain::Work::Schema(encode(&work)?),
                txn: Arc::new(work),
            };
            self.cluster.maintain(group, &work, deadline).await
        })
    }

    /// Fetches all changes that were committed before this call.
    ///
    /// Each login refreshes, and a node that has just started gets many at once. So one caller
    /// parses large changes, and the others continue from its result.
    pub fn refresh(&self, deadline: Instant) -> LocalBoxFuture<'_, Result<()>> {
        Box::pin(async move {
            if let Some(own) = &self.of_branch {
                own.trunk.refresh(deadline).await?;
                return Box::pin(self.follow_trunk(deadline)).await;
            }
            let base = self.catalog();
            let mut refresh = Refresh::of(&base);
            let mut has_waited = false;
            let mut _turn = None;
            let catalog = loop {
                let response = self.work(SYSTEM, refresh.request(), deadline).await?;
                if response.len() >= LARGE_PAGE_BYTES && !has_waited {
                    has_waited = true;
                    let turn = timeout_at(deadline, self.large_refresh.lock()).await;
                    if self.catalog.borrow().version > base.version {
                        refresh = Refresh::of(&self.catalog());
                        continue;
                    }
                    _turn = turn.ok();
                }
                if let Some(catalog) = refresh.receive(&response)? {
                    break catalog;
                }
            };
            if catalog.version > self.catalog.borrow().version {
                tracing::debug!(version = catalog.version, "schema");
                if let Some(layout) = catalog.layout() {
                    self.cluster.placement.set_partitions(layout.partitions);
                    self.txns.set_partitions(layout.partitions);
                }
                let catalog = Arc::new(catalog);
                *self.catalog.borrow_mut() = Arc::clone(&catalog);
                self.txns
                    .set_homes(Box::new(move |id| catalog.table_by_id(id)?.home));
                self.since.set(Instant::now());
            }
            Ok(())
        })
    }

    /// Refreshes the catalogue if it is older than `version`.
    pub async fn catch_up(&self, version: u64, deadline: Instant) -> Result<()> {
        if version <= self.catalog.borrow().version {
            return Ok(());
        }
        self.refresh(deadline).await
    }

    /// As `catch_up`, on every loop of this node.
    pub async fn catch_up_node(&self, version: u64, deadline: Instant) -> Result<()> {
        let others = self
            .cluster
            .event_loop
            .ask_others(move |other: Rc<Self>| async move {
                other.catch_up_loop(version, deadline).await
            });
        let (own, others) = tokio::join!(self.catch_up_loop(version, deadline), others);
        others.into_iter().fold(own, Result::and)
    }

    /// The highest schema version in the replicas of `groups` here, and in the pages that other
    /// nodes have sent. After a snapshot read it is at least the version of everything read.
    pub fn version_read(&self, groups: &[u32]) -> Result<u64> {
        let mut version = self.cluster.version_heard.get();
        for store in groups
            .iter()
            .filter_map(|&group| self.cluster.event_loop.store(group))
        {
            version = version.max(stored_version(&store)?);
        }
        Ok(version)
    }
}

/// The schema version that a replica has applied.
pub fn stored_version(store: &kernel_host::State) -> Result<u64> {
    let row = store.get(&schema_version_key())?;
    Ok(version_of(row.as_ref().map(|row| &row.value[..])))
}

/// The partition must have no later schema version.
pub fn schema_guard(version: u64) -> Guard {
    Guard {
        key: schema_version_key(),
        value: Some(Bytes::copy_from_slice(&version.to_be_bytes())),
    }
}
