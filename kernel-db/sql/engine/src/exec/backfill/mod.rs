//! The entries of an index that is built while others write its table.
//!
//! [`Backfill::sort`] cuts the sorted entries of a snapshot into [`Part`]s. The gateway locks the
//! keys of one part, and [`Backfill::select`] then picks the entries that the index lacks now.
//!
//! Writers already maintain the index. A writer that makes an entry obsolete deletes its key, even
//! if the key is not stored yet. Under the lock, an entry therefore stays right or wrong.

mod changed_rows;
mod part;
mod select;
mod sort;

use std::sync::Arc;

use bytes::Bytes;

use super::{ExecCtx, entries, keys};
use crate::bind;
use crate::catalog::{Catalog, Index, NameScope};
use crate::plan::RowRules;
pub use changed_rows::ChangedRows;
use kernel_base::error::{Error, Result};
use kernel_base::transaction::{Store, TxnEnv};
pub use part::Part;
use part::SortedEntry;

/// An index to fill, in a catalogue that can read the rows of the store.
#[derive(Clone)]
pub struct Backfill {
    catalog: Arc<Catalog>,
    table: u32,
    index: u16,
}

impl Backfill {
    /// `table` is a storage id, in any database.
    pub fn new(catalog: &Arc<Catalog>, table: u32, index: u16) -> Self {
        let schema = (catalog.table_by_id(table)).and_then(|t| catalog.object(t.meta.parent));
        let mut scope = NameScope::default();
        scope.database = schema.map_or(scope.database, |schema| schema.meta().parent);
        Self {
            catalog: catalog.scoped(&Arc::new(scope)),
            table,
            index,
        }
    }

    /// True if entries are in other partitions than their rows.
    pub fn is_global(&self) -> bool {
        self.catalog.table_by_id(self.table).is_some_and(|table| {
            let mut indexes = table.all_indexes();
            indexes.any(|index| index.id == self.index && table.is_global(index))
        })
    }

    /// Runs `work` as the table's owner.
    pub fn run<T>(
        &self,
        store: &mut dyn Store,
        env: &mut TxnEnv,
        work: impl FnOnce(&RowRules, &Index, &mut ExecCtx<'_>) -> Result<T>,
    ) -> Result<T> {
        let table = self.catalog.table_by_id(self.table);
        let index = table.and_then(|t| t.all_indexes().find(|index| index.id == self.index));
        let (table, index) = table.zip(index).ok_or_else(dropped_index)?;
        let catalog = self.catalog.as_owner_of(table);
        let rules = bind::table_rules(&catalog, table)?;
        work(&rules, index, &mut ExecCtx::new(store, env, &catalog, None))
    }
}

fn stored_row(
    rules: &RowRules,
    entry: &SortedEntry<'_>,
    ctx: &mut ExecCtx<'_>,
) -> Result<Option<Bytes>> {
    let key = entry.row_key(rules.table.id);
    ctx.store.get(&key, keys::slot_of_key(&rules.table, &key))
}

/// 23505 for an entry whose values another row has too.
fn duplicate<T>(
    rules: &RowRules,
    index: &Index,
    entry: &SortedEntry<'_>,
    ctx: &mut ExecCtx<'_>,
) -> Result<T> {
    let stored = stored_row(rules, entry, ctx)?;
    let stored = stored.ok_or_else(|| Error::internal("an indexed row is missing"))?;
    let row = rules.decode(&stored)?;
    Err(entries::unique_key(rules, index, &row, ctx)?.is_duplicated())
}

pub fn dropped_index() -> Error {
    Error::new(
        sqlstate::UNDEFINED_OBJECT,
        "the index was dropped while it was being built",
    )
}
