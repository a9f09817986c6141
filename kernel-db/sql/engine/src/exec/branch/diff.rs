//! The rows that a branch has changed, as far as a role may read them.

use std::collections::BTreeSet;
use std::sync::Arc;

use bytes::Bytes;

use super::{Base, handle_for, is_same_row, key_json, row_json, with_current_names};
use crate::catalog::{Catalog, Privileges, Table, denied};
use crate::exec::{ExecCtx, SystemTables, capture, cost, policies};
use crate::plan::Expr;
use crate::{Value, bind, codec};
use kernel_base::branch::{Branch, BranchStore, Change, Changes, Space, table_of, trunk_key};
use kernel_base::error::Result;
use kernel_base::transaction::{Scan, Store, TxnEnv};

/// The tables of the branch's catalogue whose changes a merge would consider.
pub fn changed_tables(
    branch: Branch,
    catalog: &Catalog,
    base: &Base,
    store: &mut dyn Store,
) -> Result<Vec<Arc<Table>>> {
    let ids = written_ids(branch, Space::Rows, store)?.into_iter();
    let counts =
        |id: &u32| base.rules.modes.of(*id).is_merged() || base.rules.finishers.contains_key(id);
    let tables = ids.filter(counts).filter_map(|id| catalog.table_by_id(id));
    Ok(tables
        .filter(|table| !table.schema.starts_with("pg_temp_"))
        .cloned()
        .collect())
}

/// The storage ids that have keys in the delta.
pub(super) fn written_ids(
    branch: Branch,
    space: Space,
    store: &mut dyn Store,
) -> Result<BTreeSet<u32>> {
    let mut ids = BTreeSet::new();
    for lane in branch.lanes() {
        let ((mut from, to), mut found) = (lane.bounds(space, None), Vec::new());
        loop {
            store.scan(Scan::forward(&from, &to, 1, None), &mut found)?;
            let Some((key, _)) = found.pop() else { break };
            let id = table_of(&trunk_key(&key));
            ids.insert(id);
            from = lane.bounds(space, Some(id)).1;
        }
    }
    Ok(ids)
}

/// The changes of one table. A row has the action, the key, the old row and the new row.
pub struct Diff {
    branch: Branch,
    base: Arc<Base>,
    catalog: Arc<Catalog>,
    table: Arc<Table>,
    guard: Option<Arc<Expr>>,
    changes: Changes,
    /// False leaves the old and the new row NULL.
    pub has_rows: bool,
}

impl Diff {
    /// `catalog` is the branch's. 42501 unless the statement's role may read the table.
    pub fn new(
        (branch, base): (Branch, Arc<Base>),
        catalog: &Arc<Catalog>,
        table: Arc<Table>,
        ctx: &ExecCtx<'_>,
    ) -> Result<Self> {
        if table.personal.is_some() && ctx.catalog().scope().purpose.is_some() {
            return Err(denied(
                "a session with a purpose cannot read the diff of personal data",
            ));
        }
        let catalog = handle_for(catalog, &table, ctx.role());
        catalog.require_visible(&table.meta)?;
        catalog.require(table.secured(), Privileges::SELECT)?;
        let lane = base.rules.modes.of(table.id).lane(branch);
        Ok(Self {
            guard: bind::select_guard(&catalog, &table)?,
            changes: Changes::of_table(branch, lane.unwrap_or(branch.users_lane()), table.id),
            branch,
            base,
            catalog,
            table,
            has_rows: true,
        })
    }

    /// The next rows, or None at the end. `store` is a snapshot of the trunk. Only with `system` do
    /// the reads leave provenance events.
    pub fn next(
        &mut self,
        store: &mut dyn Store,
        env: &mut TxnEnv,
        system: Option<&dyn SystemTables>,
    ) -> Result<Option<Vec<Vec<Value>>>> {
        let Some(page) = self.changes.next(store)? else {
            return Ok(None);
        };
        let mut own = BranchStore::new(store, self.branch, &self.base.rules.modes, 0);
        let ctx = &mut ExecCtx::new(&mut own, env, &self.catalog, system);
        let rows = page
            .iter()
            .filter_map(|change| self.row(change, ctx).transpose());
        capture::finish(rows.collect(), ctx).map(Some)
    }

    fn row(&self, change: &Change, ctx: &mut ExecCtx<'_>) -> Result<Option<Vec<Value>>> {
        ctx.steps(1 + cost::of_row(change.row.as_ref().map_or(0, Bytes::len)))?;
        let table = &self.table;
        if is_same_row(table, change.base.as_ref(), change.row.as_ref())? {
            return Ok(None);
        }
        let (old, new) = (
            self.visible(change.base.as_ref(), ctx)?,
            self.visible(change.row.as_ref(), ctx)?,
        );
        let (action, row) = match (&old, &new) {
            (None, None) => return Ok(None),
            (None, Some(new)) => ("insert", new),
            (Some(old), None) => ("delete", old),
            (Some(_), Some(new)) => ("update", new),
        };
        capture::read(table, row, false, ctx)?;
        Ok(Some(vec![
            action.into(),
            Value::Jsonb(key_json(table, row)?.into()),
            row_json(table, old.as_deref().filter(|_| self.has_rows))?,
            row_json(table, new.as_deref().filter(|_| self.has_rows))?,
        ]))
    }

    fn visible(&self, stored: Option<&Bytes>, ctx: &mut ExecCtx<'_>) -> Result<Option<Vec<Value>>> {
        let Some(stored) = stored else {
            return Ok(None);
        };
        let (row, types) = (self.table.arranged(stored)?, self.table.types());
        if let Some(guard) = &self.guard
            && !policies::is_visible(guard, &row, &types, ctx)?
        {
            return Ok(None);
        }
        let row = codec::row::decode(&row, &types)?;
        with_current_names(&self.catalog, &self.table, row).map(Some)
    }
}
