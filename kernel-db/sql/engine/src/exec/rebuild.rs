//! The data work of ALTER TABLE: validating rows, building an index, and rewriting a table.
//!
//! The caller holds the table's exclusive lock. Rows are read in batches of bounded size. New rows
//! and entries go under ids that no other transaction knows, so they are written without locks,
//! and one ordered pass checks their uniqueness afterwards.

use bytes::Bytes;

use super::entries::{self, Entry};
use super::eval::eval_all;
use super::scan::rows_within;
use super::spool::Spool;
use super::truth::truth;
use super::violations::{self, UniqueKey};
use super::writer::{self, RowWriter};
use super::{ExecCtx, Frame, cost, keys, query, write};
use crate::catalog::{Index, Table};
use crate::plan::{Expr, Plan, RowRules};
use crate::prepare::Prepared;
use crate::{Value, codec};
use kernel_base::error::{Error, Result};
use kernel_base::transaction::Scan;

/// The most rows and bytes of one batch.
const BATCH_ROWS: usize = 4096;
const BATCH_BYTES: usize = 4 << 20;
/// A batch has at most so many times the rows of the one before, whose sizes are known.
const GROWTH: usize = 16;

type Visit<'v, T> = &'v mut dyn FnMut(&mut ExecCtx<'_>, &T) -> Result<()>;

/// Calls `visit` with each key and value of an index, in key order; index 0 holds the rows.
fn each_record(
    table: &Table,
    index: u16,
    ctx: &mut ExecCtx<'_>,
    visit: Visit<'_, (Bytes, Bytes)>,
) -> Result<()> {
    let (mut from, to) = keys::range_of(table.id, Some(index));
    let mut batch = Vec::new();
    let mut limit = GROWTH;
    loop {
        batch.clear();
        let scan = Scan::forward(&from, &to, limit, table.home);
        ctx.store.scan(scan, &mut batch)?;
        for record in &batch {
            ctx.steps(1 + cost::of_row(record.1.len()))?;
            visit(ctx, record)?;
        }
        let Some((last, _)) = batch.last().filter(|_| batch.len() >= limit) else {
            return Ok(());
        };
        from = [&last[..], &[0]].concat();
        limit = rows_within(BATCH_BYTES, &batch).min(BATCH_ROWS.min(limit * GROWTH));
    }
}

pub(super) fn each_row(
    table: &Table,
    ctx: &mut ExecCtx<'_>,
    visit: Visit<'_, [Value]>,
) -> Result<()> {
    let types = table.types();
    each_record(table, 0, ctx, &mut |ctx, (_, stored)| {
        visit(ctx, &codec::row::decode(&*table.arranged(stored)?, &types)?)
    })
}

/// Checks every row against the table's NOT NULL constraints and the checks of `rules`.
pub fn validate_rows(rules: &RowRules, ctx: &mut ExecCtx<'_>) -> Result<()> {
    each_row(&rules.table, ctx, &mut |ctx, row| validate(rules, row, ctx))
}

fn validate(rules: &RowRules, row: &[Value], ctx: &mut ExecCtx<'_>) -> Result<()> {
    let table = &rules.table;
    for (column, value) in table.columns.iter().zip(row) {
        if column.not_null && value.is_null() {
            return Err(violations::null_found(table, &column.name));
        }
    }
    for (name, check) in &rules.checks {
        if truth(check, &Frame::new(&[]).with_row(row), ctx)? == Some(false) {
            return Err(violations::check_violated(table, name));
        }
    }
    Ok(())
}

/// Writes the entries of a new index.
pub fn build_index(rules: &RowRules, index: &Index, ctx: &mut ExecCtx<'_>) -> Result<()> {
    each_row(&rules.table, ctx, &mut |ctx, row| {
        entries::put_new(rules, index, row, ctx)
    })?;
    check_unique(rules, index, ctx)
}

/// 23505 if two adjacent entries of a unique index have the same values.
fn check_unique(rules: &RowRules, index: &Index, ctx: &mut ExecCtx<'_>) -> Result<()> {
    if !index.unique {
        return Ok(());
    }
    let table = &rules.table;
    let mut previous = Bytes::new();
    // The values of `previous` contain a NULL, so they may repeat.
    let mut may_repeat = false;
    each_record(table, index.id, ctx, &mut |ctx, (key, value)| {
        let row_key = keys::row_key_of_entry(table.id, key, value)?;
        let values = key.slice(..key.len() - (row_key.len() - keys::PREFIX));
        if values != previous {
            (previous, may_repeat) = (values, false);
        } else if !may_repeat {
            let stored = ctx
                .store
                .get(&row_key, keys::slot_of_key(table, &row_key))?;
            let stored = stored.ok_or_else(|| Error::internal("an indexed row is missing"))?;
            let row = rules.decode(&stored)?;
            if Entry::of(rules, index, &row, ctx)?.is_some_and(|entry| entry.exclusive) {
                return Err(entries::unique_key(rules, index, &row, ctx)?.is_duplicated());
            }
            may_repeat = true;
        }
        Ok(())
    })
}

/// Fills the empty table of `rules`, with its indexes, from the rows of `old`. `columns` computes
/// the new table's visible columns from an old row.
pub fn copy_rows(
    old: &Table,
    columns: &[Expr],
    rules: &RowRules,
    ctx: &mut ExecCtx<'_>,
) -> Result<()> {
    let table = &rules.table;
    let convert = |ctx: &mut ExecCtx<'_>, row: &[Value], number: i64| -> Result<Vec<Value>> {
        let mut new = eval_all(columns, &Frame::new(&[]).with_row(row), ctx)?;
        if table.hidden_row_id {
            new.push(row_id(number));
        }
        writer::generate(rules, &mut new, ctx)?;
        Ok(new)
    };
    let mut copied = 0;
    each_row(old, ctx, &mut |ctx, row| {
        let new = convert(ctx, row, copied)?;
        copied += 1;
        validate(rules, &new, ctx)?;
        RowWriter::new(rules).copy(&new, ctx)
    })?;
    if !table.hidden_row_id && count_rows(table, ctx)? != copied {
        // A row has overwritten another. The statement fails, so the search may destroy the copy.
        each_row(old, ctx, &mut |ctx, row| {
            let new = convert(ctx, row, 0)?;
            let (key, slot) = write::lock_of(table, &new);
            match ctx.store.get(&key, slot)? {
                Some(_) => ctx.store.delete(&key, slot),
                None => Err(UniqueKey::primary(table, &new).is_duplicated()),
            }
        })?;
        return Err(Error::internal("a rewrite lost rows"));
    }
    check_all_unique(rules, ctx)
}

/// Fills the empty table of `rules`, which has a hidden row id. Returns the number of rows.
pub fn store_query(
    prepared: &Prepared,
    params: &[Value],
    rules: &RowRules,
    ctx: &mut ExecCtx<'_>,
) -> Result<u64> {
    let mut count = 0;
    each_result(prepared, params, rules, ctx, &mut |ctx, mut row| {
        row.push(row_id(count));
        count += 1;
        RowWriter::new(rules).copy(&row, ctx)
    })?;
    check_all_unique(rules, ctx)?;
    Ok(count.unsigned_abs())
}

pub(super) fn check_all_unique(rules: &RowRules, ctx: &mut ExecCtx<'_>) -> Result<()> {
    let mut indexes = rules.table.indexes.iter();
    indexes.try_for_each(|index| check_unique(rules, index, ctx))
}

/// Calls `visit` with each row of a query, converted to the visible columns of the table.
pub(super) fn each_result(
    prepared: &Prepared,
    params: &[Value],
    rules: &RowRules,
    ctx: &mut ExecCtx<'_>,
    visit: &mut dyn FnMut(&mut ExecCtx<'_>, Vec<Value>) -> Result<()>,
) -> Result<()> {
    let Plan::Query(query) = &prepared.plan else {
        return Err(Error::internal("a table is filled from no query"));
    };
    if let Some(scans) = ctx.store.pushdown() {
        scans.quota().lift();
    }
    ctx.with_snapshot(prepared.snapshot.as_ref(), false, |ctx| {
        query::run(query, &Frame::new(params), ctx, &mut |ctx, mut row| {
            let types = prepared.columns.iter().zip(&rules.table.columns);
            let context = crate::cast::CastContext::Assignment;
            for (value, (found, stored)) in row.iter_mut().zip(types) {
                if found.data_type != stored.data_type {
                    *value = crate::cast::cast(value, stored.data_type, context)?;
                }
            }
            for &(at, modifier) in &rules.modifiers {
                if !crate::cast::is_fitted(&row[at], modifier) {
                    row[at] = crate::cast::fit(row[at].clone(), modifier, context)?;
                }
            }
            visit(ctx, row).map(|()| true)
        })
    })?;
    Ok(())
}

/// Deletes all rows. Unlike a new storage id, this leaves older snapshots valid.
pub(super) fn remove_rows(rules: &RowRules, ctx: &mut ExecCtx<'_>) -> Result<()> {
    let mut rows = Spool::default();
    each_row(&rules.table, ctx, &mut |ctx, row| {
        rows.push(row.to_vec(), ctx)
    })?;
    let mut batches = rows.batches();
    batches.try_for_each(|batch| RowWriter::new(rules).delete_all(&batch?, ctx))
}

/// The hidden id of the n-th row of a bulk load. Consecutive ids spread over the partitions, and
/// INSERT assigns positive ids only.
fn row_id(number: i64) -> Value {
    Value::Int8(i64::MIN + number)
}

fn count_rows(table: &Table, ctx: &mut ExecCtx<'_>) -> Result<i64> {
    let mut count = 0;
    each_record(table, 0, ctx, &mut |_, _| {
        count += 1;
        Ok(())
    })?;
    Ok(count)
}
