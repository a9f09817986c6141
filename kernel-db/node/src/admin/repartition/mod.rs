//! Moves rows between partitions while they are in use: all of them for `dbos cluster repartition`,
//! or those of one table whose layout changes.
//!
//! * `statements` records the goal of a repartitioning in the catalogue, or withdraws it, on any
//!   node. `ALTER TABLE` does the same for a table.
//! * `mover` runs on the system group's leader, and copies the rows for that goal.
//! * `growth` and `table` have what differs between the two goals, above all the switch.
//! * `record` is the system group's row about the copies of the tables.
//!
//! The gateway's `late_requests` keeps request ids unique across the switch (I11).
//! `kernel_replication::txn_manager::SlotCopy` describes the copy. The catalogue holds the number
//! of partitions, and each event loop routes by the number in its own catalogue.

mod growth;
mod mover;
mod record;
mod statements;
mod table;

use std::rc::Rc;
use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use tokio::time::Instant;

use crate::cluster::{Cluster, MAINTENANCE_TIMEOUT, Schema};
use kernel_base::error::Result;
use kernel_base::locks::{LockMode, WaitPolicy};
use kernel_base::transaction::RowLock;
use kernel_replication::txn_manager::{Bounds, Explicit, SlotCopy, TxnManager};
use kernel_sql::catalog::{DEFAULT_DATABASE, Growth, Key, Layout};
use kernel_sql::schema::{CommitRows, catalog_lock_key};
pub use statements::{check_no_copy, check_not_growing, describe, is_statement};

/// Changed keys of one step of the copy. Reading them holds an event loop for some milliseconds.
const STEP_KEYS: u32 = 4096;

const EXCLUSIVE: RowLock = RowLock {
    mode: LockMode::Update,
    wait: WaitPolicy::Wait,
};
/// The lock on the layout for the move of a table. Schema changes in the default database pass it.
const AMEND: RowLock = RowLock {
    mode: LockMode::NoKeyUpdate,
    wait: WaitPolicy::Wait,
};

fn slot_copy(layout: Layout, growth: Growth) -> SlotCopy {
    SlotCopy {
        tables: growth.sources(),
        sources: layout.partitions,
        step_keys: STEP_KEYS,
    }
}

fn bounds(timeout: Duration) -> Bounds {
    Bounds {
        cancel: Arc::default(),
        overtime: Default::default(),
        deadline: (Instant::now() + timeout).into_std(),
        lock_wait: None,
        branch: None,
    }
}

/// Locks the default database, which holds the layout.
async fn lock_layout(txn: &Explicit, lock: RowLock, bounds: &Bounds) -> Result<()> {
    let key = catalog_lock_key(Key::object(DEFAULT_DATABASE));
    txn.lock_names(vec![key], lock, bounds).await
}

/// Starts, runs and cancels the move to more partitions.
pub struct Repartitioning {
    cluster: Rc<Cluster>,
    txns: Rc<TxnManager>,
    schema: Rc<Schema>,
}

impl Repartitioning {
    pub fn new(cluster: &Rc<Cluster>, txns: &Rc<TxnManager>, schema: &Rc<Schema>) -> Rc<Self> {
        Rc::new(Self {
            cluster: Rc::clone(cluster),
            txns: Rc::clone(txns),
            schema: Rc::clone(schema),
        })
    }

    /// The layout in this loop's catalogue.
    fn layout(&self) -> Layout {
        let initial = Layout::initial(self.cluster.config.partitions);
        self.schema.catalog().layout().unwrap_or(initial)
    }

    /// Begins a schema change. Afterwards the catalogue is the newest, and stays so.
    async fn lock_for_layout(
        &self,
        lock: RowLock,
        bounds: &Bounds,
    ) -> Result<(Explicit, Option<Bytes>)> {
        let txn = self.txns.begin(0);
        lock_layout(&txn, lock, bounds).await?;
        self.schema.refresh(bounds.end().into()).await?;
        let version_row = txn.lock_version(bounds).await?;

        self.schema.refresh(bounds.end().into()).await?;
        Ok((txn, version_row))
    }

    async fn commit_layout(&self, mut txn: Explicit, mut rows: CommitRows) -> Result<()> {
        txn.write_schema(&rows.version_row, std::mem::take(&mut rows.writes));
        txn.commit_locked(None, &bounds(MAINTENANCE_TIMEOUT))
            .await?;
        self.schema.publish(rows).await;
        Ok(())
    }
}
