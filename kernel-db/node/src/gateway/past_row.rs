//! Reads one row of the past on the event loop, without the hop to a thread and back.
//!
//! This serves a lookup by primary key in a partition of this node, if the table's definition has not
//! changed since and a bounded search finds the row. Anything else is left to the thread of `reads.rs`.

use std::sync::Arc;

use bytes::Bytes;

use super::past::OpenMoment;
use super::plans::CachedPlan;
use super::submit::in_order;
use super::txn::is_too_long;
use kernel_base::error::{Error, Result};
use kernel_base::schema_version::version_of;
use kernel_base::transaction::{
    JournalStore, LockStore, RowStore, Scan, SequenceStore, Slot, TOO_LONG, TxnEnv,
};
use kernel_pg_server::Outcome;
use kernel_replication::partition::Unsent;
use kernel_replication::txn::messages::schema_version_key;
use kernel_sql::Value;
use kernel_sql::cluster::SystemTables;
use kernel_sql::prepare::Prepared;
use kernel_storage::StateSnapshot;

/// The rows of one replica at `ts` that a bounded search finds.
struct Near<'a> {
    state: &'a dyn StateSnapshot,
    ts: u64,
}

fn needs_thread() -> Error {
    Error::retry(TOO_LONG, "the read needs the history")
}

impl RowStore for Near<'_> {
    fn get(&mut self, key: &[u8], _slot: Option<Slot>) -> Result<Option<Bytes>> {
        let row = self.state.get_near(key, self.ts)?;
        row.map(|row| Some(row.value)).ok_or_else(needs_thread)
    }

    fn scan(&mut self, _scan: Scan<'_>, _out: &mut Vec<(Bytes, Bytes)>) -> Result<()> {
        Err(needs_thread())
    }
}

impl LockStore for Near<'_> {}

impl SequenceStore for Near<'_> {}

impl JournalStore for Near<'_> {}

/// A run's result, and the schema version that it has met.
pub(super) type Ran = (Result<Vec<Outcome>>, u64);

impl OpenMoment {
    /// Runs the only statement of `statements`, whose plan is `plan`. None if it needs a thread.
    pub fn read_row_here(
        &self,
        plan: &CachedPlan,
        statements: &[(Arc<Prepared>, Vec<Value>)],
        env: &TxnEnv,
        (unsent, system): (&Arc<Unsent>, &dyn SystemTables),
    ) -> Option<Ran> {
        let (table, (ts, state)) = (plan.prepared.plan.point_table()?, self.store.only_local()?);
        // The thread's run reports an error of this lookup.
        let schema = state.get(&schema_version_key()).ok()??;
        let version = version_of(Some(&schema.value[..]));
        let is_as_planned = match &self.then {
            Some(then) => (then.table_by_oid(table.meta.oid))
                .is_some_and(|old| (old.id, old.meta.version) == (table.id, table.meta.version)),
            None => schema.ts <= ts && version >= plan.catalog.version,
        };
        if !is_as_planned {
            return None;
        }
        let (mut store, mut env) = (Near { state, ts }, env.clone());
        let outcomes = in_order(statements, unsent, |prepared, params| {
            prepared.execute_at(&mut store, &mut env, &plan.catalog, params, Some(system))
        });
        let is_done = !outcomes.as_ref().is_err_and(is_too_long);
        is_done.then_some((outcomes, version))
    }
}
