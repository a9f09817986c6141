//! The online backfill of a stand-alone CREATE INDEX.
//!
//! The statement commits the index as write-only, so every writer maintains it from then on. Bounded
//! steps add the entries of the older rows. A second schema change makes the index readable, or
//! removes it. Steps may be repeated, and two nodes may build the same index.
//!
//! While the table does not change, the gateway takes a faster way: it sorts all entries of a
//! snapshot, and loads them in parts. After the first change it starts over with the steps.

use std::sync::Arc;
use std::sync::atomic::AtomicBool;
use std::time::Duration;

use bytes::Bytes;
use futures::future::join_all;
use tokio::time::Instant;

use super::Gateway;
use crate::cluster::MAINTENANCE_TIMEOUT;
use crate::cluster::MaintenanceWork;
use crate::protocol::{self as peer, maintain};
use kernel_base::error::{Class, Error, Result};
use kernel_base::pushdown::Pushdown;
use kernel_base::transaction::Budget;
use kernel_replication::txn::busy::LargeCommits;
use kernel_replication::txn_manager::{Bounds, Overtime, SortedLoad, gone};
use kernel_sql::catalog::{Catalog, IndexState};
use kernel_sql::exec::{IndexPart, dropped_index, sort_index};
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
        let mut filled = Ok(());
        if let Err(error) = self.fill_sorted(table, index).await {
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

    /// After an error the index has only correct entries, but may lack some.
    async fn fill_sorted(&self, table: u32, index: u16) -> Result<()> {
        let (catalog, cancel) = (self.schema.catalog(), Arc::new(AtomicBool::new(false)));
        let groups: Vec<u32> = self.placement.partition_groups().collect();
        let deadline = Instant::now() + MAINTENANCE_TIMEOUT;
        let fresh = self
            .txns
            .fresh(&groups, LargeCommits::Pass, deadline.into_std())
            .await?;
        let mut since = fresh.ts;
        let mut store = self.cluster.store_of(fresh, Arc::clone(&cancel));
        store.quota().lift();
        let mut env = self.cluster.txn_env(None);
        env.budget = Budget::until(cancel).with_results(self.config.result_bytes_max);
        let (parts, mut sorted) = tokio::sync::mpsc::channel(1);
        let job = Backfill::new(&catalog, table, index, None, 0);
        let sorting = tokio::task::spawn_blocking(move || {
            let mut send = |part| parts.blocking_send(part).map_err(|_| gone());
            sort_index(&job, &mut store, &mut env, &mut send)
        });
        while let Some(part) = sorted.recv().await {
            since = self
                .load_part(&catalog, (table, index), part, since)
                .await?;
        }
        let is_complete = sorting.await.map_err(|_| gone())??;
        is_complete
            .then_some(())
            .ok_or_else(|| Error::unsupported("a sorted build of this index"))
    }

    /// Returns the commit timestamp. `sorted_in` is the catalogue in which the entries were made.
    async fn load_part(
        &self,
        sorted_in: &Catalog,
        (table, index): (u32, u16),
        part: IndexPart,
        since: u64,
    ) -> Result<u64> {
        let placed = |(slot, key, value)| (self.placement.group_of(slot), key, value);
        let writes: Vec<_> = part.into_iter().map(placed).collect();
        let deadline = Instant::now() + MAINTENANCE_TIMEOUT;
        let bounds = Bounds {
            cancel: Arc::default(),
            deadline: deadline.into_std(),
            overtime: Overtime::default(),
            lock_wait: None,
        };
        loop {
            let catalog = self.schema.catalog();
            if state(&catalog, table, index) != Some(IndexState::WriteOnly)
                || !catalog.routes_like(sorted_in)
            {
                return Err(dropped_index());
            }
            let load = SortedLoad {
                table,
                since,
                schema_version: catalog.version,
                writes: &writes,
            };
            match load.commit(&self.txns, &bounds).await {
                Err(error)
                    if error.is_retry(sqlstate::SCHEMA_CHANGED) && Instant::now() < deadline =>
                {
                    self.schema.refresh(deadline).await?;
                }
                loaded => return loaded,
            }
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
        loop {
            let catalog = self.schema.catalog();
            match state(&catalog, table, index) {
                Some(IndexState::WriteOnly) => {}
                Some(IndexState::Ready) => return Ok(()),
                None => return Err(dropped_index()),
            }
            let step = Backfill::new(&catalog, table, index, after.clone(), rows);
            let filled = match step.is_global() {
                true => self.backfill_at_gateway(group, step).await,
                false => self.fill_at(group, step, deadline).await,
            };
            match filled {
                Ok(Some(next)) => {
                    after = Some(next);
                    rows = (rows * 2).min(STEP_ROWS);
                    // A backfill that makes progress has no deadline.
                    deadline = deadline.max(Instant::now() + MAINTENANCE_TIMEOUT);
                }
                Ok(None) => return Ok(()),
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

fn state(catalog: &Catalog, table: u32, index: u16) -> Option<IndexState> {
    let mut indexes = catalog.table_by_id(table)?.indexes.iter();
    indexes.find(|i| i.id == index).map(|i| i.state)
}
