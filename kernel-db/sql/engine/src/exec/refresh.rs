//! REFRESH MATERIALIZED VIEW CONCURRENTLY: writes only the rows that differ.
//!
//! One external sort brings the stored rows and the query's rows together, by their stored form
//! without the row id. A stored row and an equal row of the query cancel each other.

use bytes::Bytes;

use super::ExecCtx;
use super::rebuild::{check_all_unique, each_result, each_row, remove_rows, store_query};
use super::spill::{Sorted, Sorter, damaged};
use super::spool::Spool;
use super::writer::RowWriter;
use crate::plan::RowRules;
use crate::prepare::Prepared;
use crate::{Value, codec};
use kernel_base::error::{Error, Result};

#[derive(Default)]
struct Difference {
    removed: Spool,
    /// Their row ids are NULL.
    added: Spool,
}

/// Makes the rows of the table, which has a hidden row id, equal to those of the query. The caller
/// holds the table's exclusive lock.
pub fn store_difference(query: &Prepared, rules: &RowRules, ctx: &mut ExecCtx<'_>) -> Result<()> {
    let Some(mut sorter) = Sorter::new(ctx)? else {
        remove_rows(rules, ctx)?;
        return store_query(query, &[], rules, ctx).map(drop);
    };
    let width = rules.table.visible_columns().len();
    let mut free_id = i64::MIN;
    let mut key = Vec::new();
    each_row(&rules.table, ctx, &mut |ctx, row| {
        let id = row.get(width).and_then(Value::as_int);
        let id = id.ok_or_else(|| Error::internal("a materialized view has no row id"))?;
        free_id = free_id.max(id + 1);
        key.clear();
        codec::row::encode_into(&mut key, &row[..width])?;
        sorter.push(&key, &id.to_le_bytes(), ctx)
    })?;
    each_result(query, &[], rules, ctx, &mut |ctx, row| {
        key.clear();
        codec::row::encode_into(&mut key, &row)?;
        sorter.push(&key, &[], ctx)
    })?;
    let Difference { removed, added } = compare(sorter.finish()?, rules, ctx)?;
    let writer = RowWriter::new(rules);
    for batch in removed.batches() {
        writer.delete_all(&batch?, ctx)?;
    }
    let first_new_id = free_id;
    for batch in added.batches() {
        for mut row in batch? {
            row[width] = Value::Int8(free_id);
            free_id += 1;
            writer.copy(&row, ctx)?;
        }
    }
    if free_id == first_new_id {
        return Ok(());
    }
    check_all_unique(rules, ctx)
}

/// The sort is stable, so the stored rows of one key come before the query's. Their payload is the
/// row id.
fn compare(mut sorted: Sorted, rules: &RowRules, ctx: &mut ExecCtx<'_>) -> Result<Difference> {
    let width = rules.table.visible_columns().len();
    let decode = |key: &[u8]| codec::row::decode(&Bytes::copy_from_slice(key), &rules.types);
    let mut difference = Difference::default();
    let mut key = Vec::new();
    // The ids of the stored rows with that key that no row of the query has matched yet.
    let mut unmatched = Vec::new();
    loop {
        let record = sorted.next(ctx)?;
        if record.as_ref().is_none_or(|record| record.key != key) {
            for id in unmatched.drain(..) {
                let mut row = decode(&key)?;
                row[width] = Value::Int8(id);
                difference.removed.push(row, ctx)?;
            }
        }
        let Some(record) = record else {
            return Ok(difference);
        };
        key.clear();
        key.extend_from_slice(record.key);
        if !record.payload.is_empty() {
            let id = record.payload.try_into().map_err(|_| damaged())?;
            unmatched.push(i64::from_le_bytes(id));
        } else if unmatched.pop().is_none() {
            difference.added.push(decode(&key)?, ctx)?;
        }
    }
}
