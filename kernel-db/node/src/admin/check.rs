//! The steps of `dbos cluster check`. Each reads a snapshot of its own, so none retains history.

use std::rc::Rc;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use bytes::Bytes;
use serde::Serialize;
use tokio::time::Instant;

use crate::admin::steps::{invalid, on_thread};
use crate::cluster::{Cluster, Schema, Snapshots};
use kernel_base::error::{Error, Result};
use kernel_base::transaction::Budget;
use kernel_sql::Value;
use kernel_sql::verify;

/// A read at a snapshot walks the changes since then, so a step is short.
const STEP_TIME: Duration = Duration::from_millis(250);

/// Stops a step's thread when the step is given up.
struct CancelOnDrop(Arc<AtomicBool>);

impl Drop for CancelOnDrop {
    fn drop(&mut self) {
        self.0.store(true, Ordering::Relaxed);
    }
}

fn json(value: &impl Serialize) -> Result<Value> {
    let text = serde_json::to_string(value).map_err(|error| Error::internal(error.to_string()))?;
    Ok(Value::text(text))
}

/// Verifies the tables' rows against their keys and indexes.
pub struct Checks {
    cluster: Rc<Cluster>,
    schema: Rc<Schema>,
    snapshots: Rc<Snapshots>,
}

impl Checks {
    pub fn new(cluster: &Rc<Cluster>, schema: &Rc<Schema>, snapshots: &Rc<Snapshots>) -> Rc<Self> {
        Rc::new(Self {
            cluster: Rc::clone(cluster),
            schema: Rc::clone(schema),
            snapshots: Rc::clone(snapshots),
        })
    }

    /// The row of `Step::ListTables`. The catalogue has just been refreshed.
    pub async fn list_tables(&self) -> Result<Vec<Value>> {
        let catalog = self.schema.catalog();
        if let Some(restore) = catalog.unfinished_restore() {
            return Err(restore.unfinished_error());
        }
        on_thread(move || Ok(vec![json(&verify::tables(&catalog))?])).await
    }

    /// The row of `Step::VerifyTable`. The catalogue has just been refreshed.
    pub async fn verify_table(
        &self,
        table: i64,
        cursor: Bytes,
        deadline: Instant,
    ) -> Result<Vec<Value>> {
        let table = u32::try_from(table).map_err(|_| invalid("table"))?;
        let (catalog, mut env) = (self.schema.catalog(), self.cluster.txn_env(None));
        let groups: Vec<u32> = self.cluster.placement.partition_groups().collect();
        // The timestamp is chosen after the catalogue was read, so no partition is behind that.
        let ts = self.snapshots.fresh_stamp(deadline).await?;
        let cancel = CancelOnDrop(Arc::default());
        let store = self
            .snapshots
            .open(&groups, ts, Arc::clone(&cancel.0), deadline);
        let mut store = store.await?;
        env.budget = Budget::until(Arc::clone(&cancel.0));
        let planned = Arc::clone(&catalog);
        let (row, version) = on_thread(move || {
            let due = std::time::Instant::now() + STEP_TIME;
            let is_due = || std::time::Instant::now() >= due;
            let done = verify::step(&planned, (table, &cursor), &mut store, &mut env, &is_due);
            let row = done.and_then(|(report, next)| {
                Ok(vec![json(&report)?, next.map_or(Value::Null, Value::Bytea)])
            });
            // Dropped rows have no history, so the newest version counts, after the last read.
            store.read_newest();
            Ok((row, store.schema_version(&groups)?))
        })
        .await?;
        self.schema.catch_up(version, deadline).await?;
        if !verify::is_unchanged(&catalog, &self.schema.catalog(), table) {
            let message = "the table was changed during a step of the check";
            return Err(Error::retry(sqlstate::SERIALIZATION_FAILURE, message));
        }
        // A purge or a change of leader can end the snapshot, and the next attempt takes a new one.
        row.map_err(|error| match error.sqlstate() {
            sqlstate::SNAPSHOT_TOO_OLD => {
                Error::retry(sqlstate::SERIALIZATION_FAILURE, error.message())
            }
            _ => error,
        })
    }
}
