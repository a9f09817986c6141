//! Index builds beside the writers of the table.
//!
//! A statement commits the index as write-only, so every writer maintains it from then on. One
//! sorted [`pass`] adds the entries of the older rows. A second schema change makes the index
//! readable, or removes it. A pass stores only right entries, so it may be repeated, and two nodes
//! may build the same index.

mod changes;
mod pass;

use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::time::Duration;

use tokio::time::Instant;

use super::Gateway;
use crate::cluster::MAINTENANCE_TIMEOUT;
use kernel_base::error::{Class, Error, Result};
use kernel_replication::txn_manager::{Bounds, Claim};
use kernel_sql::catalog::{Catalog, IndexState};
use kernel_sql::exec::backfill::dropped_index;
use kernel_sql::schema::end_backfill;

/// Before work that has failed is tried again.
const RETRY_PAUSE: Duration = Duration::from_millis(50);
/// Writers queue behind the removal of an index while that waits for an open writer.
const REMOVE_WITHIN: Duration = Duration::from_secs(1);

/// An index, with the storage id of its table.
#[derive(Clone, Copy)]
pub(super) struct IndexId {
    pub table: u32,
    pub index: u16,
}

impl IndexId {
    fn state(self, catalog: &Catalog) -> Option<IndexState> {
        let mut indexes = catalog.table_by_id(self.table)?.all_indexes();
        indexes.find(|i| i.id == self.index).map(|i| i.state)
    }

    /// True for the hidden index of a foreign key.
    fn is_hidden(self, catalog: &Catalog) -> bool {
        let table = catalog.table_by_id(self.table);
        table.is_some_and(|table| table.key_indexes.iter().any(|i| i.id == self.index))
    }
}

impl Gateway {
    /// Fills a declared index and makes it readable. An error of class Request removes the index.
    /// If it stays unfinished, the system group's leader continues later.
    pub(super) async fn build_index(&self, id: IndexId, bounds: &Bounds) -> Result<()> {
        let _claim = self.claim_index(id).await;
        self.finish_index(id, bounds).await
    }

    /// Finishes an index that no gateway is building. A hidden one has lost its statement, and is
    /// removed.
    pub async fn resume_index(&self, table: u32, index: u16, deadline: Instant) -> Result<()> {
        let id = IndexId { table, index };
        match self.claim_index(id).await {
            Err(error) if error.sqlstate() == sqlstate::LOCK_NOT_AVAILABLE => Ok(()),
            _claim if id.is_hidden(&self.schema.catalog()) => self.remove_unfinished(id).await,
            _claim => {
                tracing::info!(table, index, "resuming an abandoned index build");
                self.finish_index(id, &bounds_until(deadline)).await
            }
        }
    }

    /// Tells the system group's leader that the index has a builder.
    pub(super) async fn claim_index(&self, id: IndexId) -> Result<Claim> {
        let bounds = bounds_until(Instant::now() + MAINTENANCE_TIMEOUT);
        let name = format!("index {} {}", id.table, id.index);
        Claim::take(&self.txns, &name, &bounds).await
    }

    /// Removes the index, unless it is readable or gone.
    pub(super) async fn remove_unfinished(&self, id: IndexId) -> Result<()> {
        let catalog = self.schema.catalog();
        if id.state(&catalog) != Some(IndexState::WriteOnly) {
            return Ok(());
        }
        let end = end_backfill(&catalog, id.table, id.index, true)?;
        let deadline = Instant::now() + REMOVE_WITHIN;
        self.run_internal(end, None, deadline).await
    }

    async fn finish_index(&self, id: IndexId, bounds: &Bounds) -> Result<()> {
        let filled = self.fill_index(id, bounds).await;
        if filled.as_ref().is_err_and(|e| e.class() != Class::Request) {
            return filled;
        }
        let end = end_backfill(&self.schema.catalog(), id.table, id.index, filled.is_err())?;
        let deadline = match filled {
            Ok(()) => patience(bounds),
            Err(_) => Instant::now() + MAINTENANCE_TIMEOUT,
        };
        self.run_internal(end, None, deadline).await?;
        match id.state(&self.schema.catalog()) {
            Some(IndexState::Ready) => Ok(()),
            _ => filled.and(Err(dropped_index())),
        }
    }

    /// Adds all missing entries. After an error the index has only right ones.
    pub(super) async fn fill_index(&self, id: IndexId, bounds: &Bounds) -> Result<()> {
        let mut deadline = None;
        loop {
            let error = match pass::run(self, id, bounds).await {
                Ok(()) => return Ok(()),
                Err(_) if bounds.cancel.load(Ordering::Relaxed) => return Err(Error::cancelled()),
                Err(error) if is_lasting(&error) => return Err(error),
                Err(error) => error,
            };
            if Instant::now() >= *deadline.get_or_insert_with(|| patience(bounds)) {
                return Err(Error::retry(error.sqlstate(), error.message()));
            }
            tracing::debug!(code = error.sqlstate(), "an index build starts over");
            tokio::time::sleep(RETRY_PAUSE).await;
        }
    }
}

/// False for a lost snapshot, lock or leader, and for a request that has timed out.
fn is_lasting(error: &Error) -> bool {
    let passing = [sqlstate::SNAPSHOT_TOO_OLD, sqlstate::QUERY_CANCELED];
    error.class() == Class::Request && !passing.contains(&error.sqlstate())
}

/// Until when a build tries to get past an obstacle that it meets now.
fn patience(bounds: &Bounds) -> Instant {
    Instant::from(bounds.deadline).max(Instant::now() + MAINTENANCE_TIMEOUT)
}

fn bounds_until(deadline: Instant) -> Bounds {
    Bounds {
        cancel: Arc::default(),
        deadline: deadline.into_std(),
        overtime: Default::default(),
        lock_wait: None,
        branch: None,
    }
}
