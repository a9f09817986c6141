//! What a branch has read, and digests that tell later whether it has changed.

use xxhash_rust::xxh3::{xxh3_64, xxh3_64_with_seed};

use crate::catalog::{Catalog, Table};
use crate::exec::keys;
use kernel_base::branch::reads::{Span, TableReads, Unstored};
use kernel_base::branch::registry::Record;
use kernel_base::branch::{LockKind, Pages};
use kernel_base::error::{Error, Result};
use kernel_base::transaction::{Budget, Slot, Store};

/// All reads of a branch. 55000 if some are lost.
pub fn reads_of(
    record: &Record,
    unstored: Unstored,
    store: &mut dyn Store,
) -> Result<Vec<TableReads>> {
    unstored.complete(record.branch, store)?.ok_or_else(|| {
        let message = format!(
            "what branch \"{}\" has read is not known: a node stopped while it served the branch, or does not respond",
            record.name
        );
        Error::new(sqlstate::OBJECT_NOT_IN_PREREQUISITE_STATE, message)
            .hint("check the nodes, or merge without the check of its reads")
    })
}

/// A span may hold a personal value, which no erasure could find there.
pub fn hide_personal_keys(catalog: &Catalog, reads: &mut TableReads) {
    let table = catalog.table_by_id(reads.table);
    if LockKind::of(reads).is_none() && table.is_none_or(|table| table.personal.is_some()) {
        reads.widen();
    }
}

/// True if the table still has the indexes that were read.
pub(super) fn has_indexes(table: &Table, reads: &TableReads) -> bool {
    let exists = |span: &Span| {
        table
            .all_indexes()
            .any(|index| span.from.starts_with(&index.id.to_be_bytes()))
    };
    reads
        .spans
        .iter()
        .all(|span| span.is_of_rows() || exists(span))
}

/// The slot of a span that is one row.
pub(super) fn slot_of(table: &Table, span: &Span) -> Option<Slot> {
    let is_row = span.is_of_rows() && span.to.is_empty();
    is_row.then(|| keys::slot_of_key(table, &span.bounds(table.id).0))?
}

/// What a row adds to a digest. `key` lacks the storage id.
pub fn row_hash(key: &[u8], row: &[u8]) -> i64 {
    xxh3_64_with_seed(row, xxh3_64(key)).cast_signed()
}

/// The sum of the hashes of the spans' rows and index entries. None if the table has lost such an index.
pub fn digest(
    table: &Table,
    reads: &TableReads,
    store: &mut dyn Store,
    budget: &mut Budget,
) -> Result<Option<i64>> {
    let mut sum = 0_i64;
    for span in &reads.spans {
        let mut pages = Pages::new(span.bounds(table.id), slot_of(table, span));
        while let Some(page) = pages.next(store)? {
            budget.step(page.len() as u64)?;
            for (key, row) in page {
                // The storage id and the stamp of an index entry may change while the rows stay.
                let row = if span.is_of_rows() { &row[..] } else { &[] };
                sum = sum.wrapping_add(row_hash(&key[4..], row));
            }
        }
    }
    Ok(has_indexes(table, reads).then_some(sum))
}
