//! The online backfill of a stand-alone CREATE INDEX.
//!
//! The statement commits the index as write-only, so every writer maintains it from then on. Bounded
//! steps add the entries of the older rows. A second schema change makes the index readable, or
//! removes it. Steps may be repeated, and two nodes may build the same index.
//!
//! While the table does not change, the gateway takes the faster way of [`sorted_index`]. After the
//! first change it starts over with the steps.

use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use tokio::time::Instant;

use super::{Gateway, sorted_index};
use crate::cluster::MAINTENANCE_TIMEOUT;
use crate::cluster::MaintenanceWork;
use crate::protocol::{self as peer, maintain};
use kernel_base::error::{Class, Error, Restart, Result};
use kernel_host::tasks::join_all;
use kernel_replication::txn_manager::Claim;
use kernel_sql::catalog::{Catalog, IndexState};
use kernel_sql::exec::dropped_index;
use kernel_sql::schema::end_backfill;
use kernel_sql::transaction::Backfill;

/// Rows read by one step: a few milliseconds on the event loop.
const STEP_ROWS: usize = 500;
/// Before a step that failed is tried again.
const STEP_PAUSE: Duration = Duration::from_millis(50);

impl Gateway {
    /// Fills an index and makes it readable. `table` is a storage id. After an error of class
    /// Request the index is gone; after any other the system group's leader continues later.
    pub async fn build_index(&self, table: u32, index: u16, deadline: Instant) -> Result<()> {
        let _claim = claim(self, table, index).await;
        self.fill_index(table, index, deadline).await
    }

    /// As [`Self::build_index`], unless a gateway is still building it.
    pub async fn resume_index(&self, table: u32, index: u16, deadline: Instant) -> Result<()> {
        match claim(self, table, index).await {
            Err(error) if error.sqlstate() == sqlstate::LOCK_NOT_AVAILABLE => Ok(()),
            _claim => {
                tracing::info!(table, index, "resuming an abandoned index build");
                self.fill_index(table, index, deadline).await
            }
        }
    }

    async fn fill_index(&self, table: u32, index: u16, deadline: Instant) -> Result<()> {
        let mut filled = Ok(());
        if let Err(error) = sorted_index::fill(self, table, index).await {
            tracing::debug!("index {index} of table {table} is filled in steps: {error}");
            let deadline = deadline.max(Instant::now() + MAINTENANCE_TIMEOUT);
            let groups = self.placement.partition_groups();
            let fills = groups.map(|group| self.fill_in_group(group, table, index, deadline));
            filled = join_all(fills).await.into_iter().collect();
        }
        if filled.as_ref().is_err_and(|e| e.class() != Class::Request) {
            return filled;
        }
        let end = end_backfill(&self.schema.catalog(), table, index, filled.is_err())?;
        let deadline = deadline.max(Instant::now() + MAINTENANCE_TIMEOUT);
        self.run_internal(end, None, deadline).await?;
        match state(&self.schema.catalog(), table, index) {
            Some(IndexState::Ready) => Ok(()),
            _ => filled.and(Err(dropped_index())),
        }
    }

    async fn fill_in_group(
        &self,
        group: u32,
        table: u32,
        index: u16,
        mut deadline: Instant,
    ) -> Result<()> {
        let (mut after, mut rows) = (None, STEP_ROWS);
        let mut needs_thread = false;
        loop {
            let catalog = self.schema.catalog();
            match state(&catalog, table, index) {
                Some(IndexState::WriteOnly) => {}
                Some(IndexState::Ready) => return Ok(()),
                None => return Err(dropped_index()),
            }
            let step = Backfill::new(&catalog, table, index, after.clone(), rows);
            let filled = if step.is_global() || std::mem::take(&mut needs_thread) {
                self.backfill_at_gateway(group, step).await
            } else {
                self.fill_at(group, step, deadline).await
            };
            match filled {
                Ok(Some(next)) => {
                    after = Some(next);
                    rows = (rows * 2).min(STEP_ROWS);
                    // A backfill that makes progress has no deadline.
                    deadline = deadline.max(Instant::now() + MAINTENANCE_TIMEOUT);
                }
                Ok(None) => return Ok(()),
                // One row may have more terms than an event loop may write.
                Err(error) if error.is_restart(Restart::TooLong) && Instant::now() < deadline => {
                    needs_thread = true
                }
                Err(error) if error.sqlstate() == sqlstate::PROGRAM_LIMIT_EXCEEDED && rows > 1 => {
                    rows = rows.div_ceil(8)
                }
                Err(error) if error.class() == Class::Request => return Err(error),
                Err(error) if Instant::now() >= deadline => return Err(error),
                Err(error) if error.is_retry(sqlstate::SCHEMA_CHANGED) => {
                    self.schema.refresh(deadline).await?;
                }
                Err(_) => tokio::time::sleep(STEP_PAUSE).await,
            }
        }
    }

    /// One step at the leader of `group`, which has both the rows and their entries.
    async fn fill_at(
        &self,
        group: u32,
        step: Backfill,
        deadline: Instant,
    ) -> Result<Option<Bytes>> {
        let work = MaintenanceWork {
            wire: maintain::Work::Backfill(peer::Backfill {
                schema_version: step.catalog.version,
                table: step.table,
                index: step.index.into(),
                after: step.after.clone().unwrap_or_default(),
                rows: step.max_rows as u32,
            }),
            txn: Arc::new(step),
        };
        let reply = self.cluster.maintain(group, &work, deadline).await?;
        Ok(Backfill::decode(&reply))
    }

    /// The step that another node asks for. This node's catalogue must not be older than the sender's.
    pub fn backfill_step(&self, step: peer::Backfill) -> Result<Backfill> {
        let index = u16::try_from(step.index);
        let index = index.map_err(|_| Error::internal("index id from another node"))?;
        let after = (!step.after.is_empty()).then_some(step.after);
        let rows = (step.rows as usize).clamp(1, STEP_ROWS);
        Ok(Backfill::new(
            &self.schema.catalog(),
            step.table,
            index,
            after,
            rows,
        ))
    }
}

/// A second builder would end the sorted build of the first.
async fn claim(gateway: &Gateway, table: u32, index: u16) -> Result<Claim> {
    let bounds = sorted_index::bounds(Instant::now() + MAINTENANCE_TIMEOUT);
    Claim::take(&gateway.txns, &format!("index {table} {index}"), &bounds).await
}

pub(super) fn state(catalog: &Catalog, table: u32, index: u16) -> Option<IndexState> {
    let mut indexes = catalog.table_by_id(table)?.indexes.iter();
    indexes.find(|i| i.id == index).map(|i| i.state)
}
