//! The schema change that ends an online index backfill. It has no SQL syntax.

use std::sync::Arc;

use super::statement::prepare_internal;
use super::{Change, DdlStatement};
use kernel_base::error::Result;
use kernel_sql_engine::catalog::Catalog;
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
            true => change.index_failed(self.table, self.index),
            false => change.index_ready(self.table, self.index),
        }
        // Writers must stop using a hidden index before it is dropped.
        if !self.failed && change.drop_replaced_key_indexes(self.table)? {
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
