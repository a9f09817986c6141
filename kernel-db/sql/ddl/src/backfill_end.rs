//! The schema change that ends an online index backfill. It has no SQL syntax.

use std::sync::Arc;

use super::statement::prepare_internal;
use super::tables::drop_replaced_key_indexes;
use super::{Change, DdlStatement};
use kernel_base::error::Result;
use kernel_sql_engine::catalog::{Catalog, IndexState, Table};
use kernel_sql_engine::prepare::Prepared;

#[derive(Debug)]
struct BackfillEnd {
    table: u32,
    index: u16,
    failed: bool,
}

impl DdlStatement for BackfillEnd {
    fn apply(&self, change: &mut Change<'_>) -> Result<String> {
        // Writers maintain an index in the same way whether or not it is readable.
        change.spares_writers = !self.failed;
        match self.failed {
            true => index_failed(change, self.table, self.index),
            false => index_ready(change, self.table, self.index),
        }
        // Writers must stop using a hidden index before it is dropped.
        if !self.failed && drop_replaced_key_indexes(change, self.table)? {
            change.spares_writers = false;
        }
        Ok("ALTER INDEX".to_string())
    }
}

/// A statement that makes an index readable, or removes it if its backfill has `failed`. It does
/// nothing if the index is gone or readable already. `table` is a storage id.
pub fn end_backfill(
    catalog: &Arc<Catalog>,
    table: u32,
    index: u16,
    failed: bool,
) -> Result<Prepared> {
    let statement = BackfillEnd {
        table,
        index,
        failed,
    };
    prepare_internal(catalog, statement, "end index backfill")
}

/// A copy of the table, unless the backfill of its index has ended. Two nodes may fill one index.
fn table_being_filled(catalog: &Catalog, table: u32, index: u16) -> Option<Table> {
    let table = catalog.table_by_id(table)?;
    let mut indexes = table.all_indexes();
    let is_unfinished = indexes.any(|i| i.id == index && i.state == IndexState::WriteOnly);
    is_unfinished.then(|| Table::clone(table))
}

/// An index could not be filled.
fn index_failed(change: &mut Change<'_>, table: u32, index: u16) {
    if let Some(mut changed) = table_being_filled(&change.catalog, table, index) {
        changed.indexes.retain(|i| i.id != index);
        changed.key_indexes.retain(|i| i.id != index);
        change.catalog.put(changed);
        change.drop_storage(table, Some(index));
    }
}

/// Every partition has filled the index.
pub(super) fn index_ready(change: &mut Change<'_>, table: u32, index: u16) {
    if let Some(mut changed) = table_being_filled(&change.catalog, table, index) {
        for i in changed.indexes.iter_mut().filter(|i| i.id == index) {
            i.state = IndexState::Ready;
            i.since = Some(change.next_version());
        }
        change.catalog.put(changed);
    }
}
