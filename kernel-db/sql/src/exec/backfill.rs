//! Filling a new index, some rows at a time, beside the writes that already keep it.

use bytes::Bytes;

use super::scan::rows_within;
use super::{keys, write};
use crate::Value;
use crate::catalog::{Index, Table};
use crate::codec;
use crate::transaction::Backfill;
use kernel_base::error::{Error, Result};
use kernel_base::transaction::{Scan, Store, TxnEnv};

/// Of large rows one step reads about so much: they are read on the core.
const STEP_BYTES: usize = 4 << 20;
/// One read makes the step's rows so many times more at most: the next ones may be larger.
const GROWTH: usize = 16;

/// Indexes the rows after `job.after`; returns where to go on, none at the end. Rows come from where the store looks for keys
/// of an unknown slot, entries go where they belong.
pub fn run(job: &Backfill, store: &mut dyn Store, env: &mut TxnEnv) -> Result<Option<Bytes>> {
    let table = job.catalog.table_by_id(job.table);
    let index = table.and_then(|t| t.indexes.iter().find(|i| i.id == job.index));
    let (Some(table), Some(index)) = (table, index) else {
        return Err(dropped_index());
    };
    let types = table.types();
    let mut rows = Vec::new();
    let next = read(job, store, &mut rows)?;
    let rows: Result<Vec<_>> = rows
        .iter()
        .map(|(_, bytes)| codec::row::decode(bytes, &types))
        .collect();
    let rows = rows?;
    write::expect_entries(table, std::iter::once(index), &rows, store)?;
    for row in &rows {
        env.budget.step(1)?;
        let (key, value) = keys::index_entry(table, index, row)?;
        let same = match index.unique {
            true => write::entry_of(table, index, row, store)?,
            false => None,
        };
        if same.is_some_and(|(k, _)| k[..] != key[..]) {
            return Err(duplicated(table, index, row));
        }
        store.put_at(key.into(), value, keys::slot_of_entry(table, index, row))?;
    }
    Ok(next)
}

/// Reads the rows of one step; returns the key of the last one if more may follow. How large they are is learnt from the first.
fn read(
    job: &Backfill,
    store: &mut dyn Store,
    rows: &mut Vec<(Bytes, Bytes)>,
) -> Result<Option<Bytes>> {
    let (mut from, to) = keys::range_of(job.table, Some(0));
    let mut last = job.after.clone();
    let mut limit = 1;
    while limit > 0 {
        if let Some(last) = &last {
            from = [&last[..], &[0]].concat();
        }
        let scan = Scan {
            from: &from,
            to: &to,
            reverse: false,
            limit,
            slot: None,
        };
        let before = rows.len();
        store.scan(scan, rows)?;
        if rows.len() < before + limit {
            return Ok(None);
        }
        last = rows.last().map(|(key, _)| key.clone());
        let fit = rows_within(STEP_BYTES, rows).min(job.max_rows);
        limit = fit.min(rows.len() * GROWTH).saturating_sub(rows.len());
    }
    Ok(last)
}

pub fn dropped_index() -> Error {
    Error::new("42704", "the index was dropped while it was being built")
}

/// Two rows have the same values.
fn duplicated(table: &Table, index: &Index, row: &[Value]) -> Error {
    let columns: Vec<usize> = index.columns.iter().map(|c| c.column).collect();
    let cause = write::duplicate_key(table, &index.name, &columns, row);
    let detail = cause
        .get_detail()
        .unwrap_or_default()
        .replace("already exists", "is duplicated");
    let message = format!("could not create unique index \"{}\"", index.name);
    let error = Error::new("23505", message).detail(detail);
    match cause.subject() {
        Some(subject) => error.about(subject.clone()),
        None => error,
    }
}
