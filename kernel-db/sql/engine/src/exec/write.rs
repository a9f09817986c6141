//! UPDATE and DELETE in the general executor.
//!
//! They collect their targets before they write, so that no row is met twice.
//!
//! A subquery sees its tables as they were before the statement: with one in it, everything is evaluated before the first
//! write. Without one, row after row. Under `RowRules::interleaves_search`, each row is written as
//! soon as it is found, and the search reads the statement's snapshot.

use std::ops::ControlFlow;

use bytes::Bytes;

use super::eval::{eval, eval_all};
use super::spool::Spool;
use super::truth::truth;
use super::writer::{FEW_ROWS, RowWriter};
use super::{Done, ExecCtx, Frame, keys, steps, triggers};
use crate::Value;
use crate::catalog::Table;
use crate::plan::{Assignment, Delete, Expr, RowRules, Step, Update};
use kernel_base::error::Result;
use kernel_base::locks::{LockMode, WaitPolicy};
use kernel_base::transaction::{Property, RowLock, Slot};

/// A search that finds so many rows locks them while it goes on.
const LOCK_BATCH_ROWS: usize = 8192;

/// What DELETE takes.
pub(super) const WRITE_LOCK: RowLock = RowLock {
    mode: LockMode::Update,
    wait: WaitPolicy::Wait,
};

/// Locks a row of an overlay before it is written. The write itself takes the weaker modes.
#[inline]
pub(super) fn lock_row(
    table: &Table,
    row: &[Value],
    lock: RowLock,
    ctx: &mut ExecCtx<'_>,
) -> Result<()> {
    if lock.mode == LockMode::Update && ctx.store.has(Property::MayBeLocked) {
        ctx.store.lock_rows(&[lock_of(table, row)], lock)?;
    }
    Ok(())
}

/// The row that `list` makes of `old`.
pub(super) fn assigned(
    rules: &RowRules,
    old: &[Value],
    list: &[Assignment],
    frame: &Frame<'_>,
    ctx: &mut ExecCtx<'_>,
) -> Result<Vec<Value>> {
    let mut new = old.to_vec();
    for assignment in list {
        let value = eval(&assignment.value, frame, ctx)?;
        if assignment.fields.is_empty() {
            new[assignment.column] = value;
            continue;
        }
        for field in &assignment.fields {
            new[field.column] = match &value {
                Value::Record(record) => eval(&field.value, &frame.with_row(record), ctx)?,
                _ => Value::Null,
            };
        }
    }
    triggers::generate_early(rules, &mut new, ctx)?;
    Ok(new)
}

/// As PostgreSQL: an update of other columns than keys leaves FOR KEY SHARE alone.
pub(super) fn update_lock(rules: &RowRules) -> RowLock {
    let mode = match rules.changes_key {
        true => LockMode::Update,
        false => LockMode::NoKeyUpdate,
    };
    RowLock { mode, ..WRITE_LOCK }
}

/// What locks a row: its key and slot.
pub(super) fn lock_of(table: &Table, row: &[Value]) -> (Bytes, Option<Slot>) {
    (keys::row_key(table, row).into(), keys::slot_of(table, row))
}

/// The search of an UPDATE or a DELETE.
struct Search<'p> {
    rules: &'p RowRules,
    steps: &'p [Step],
    filter: Option<&'p Expr>,
    lock: RowLock,
}

/// The rows that a search has found.
#[derive(Default)]
struct Found {
    rows: Spool,
    are_locked: bool,
}

/// Receives a row to write, with the rows of FROM beside it.
type Visitor<'v> = dyn FnMut(&mut ExecCtx<'_>, Vec<Value>) -> Result<()> + 'v;
/// Writes a batch of such rows, which are locked.
type Writer<'w> = dyn FnMut(&mut ExecCtx<'_>, Vec<Vec<Value>>) -> Result<()> + 'w;

impl Search<'_> {
    /// Visits each row of the table once.
    fn run(&self, frame: &Frame<'_>, ctx: &mut ExecCtx<'_>, visit: &mut Visitor<'_>) -> Result<()> {
        if let Some(filter) = self.filter
            && truth(filter, frame, ctx)? != Some(true)
        {
            return Ok(());
        }
        if self.rules.table.is_view {
            // A view's rows have no identity, so its triggers get every row of a join.
            let run = steps::run(self.steps, frame, ctx, &mut |ctx, row| {
                visit(ctx, row.clone()).map(ControlFlow::Continue)
            });
            return run.map(drop);
        }
        let joined = self.steps.len() > 1;
        // The table is the first step, so the matches of one row follow each other.
        let mut last_key = Vec::new();
        // The tables of FROM are only read.
        let outer = ctx.store.will_lock((!joined).then_some(self.lock));
        let run = steps::run(self.steps, frame, ctx, &mut |ctx, row| {
            let key = |row: &[Value]| keys::row_key(&self.rules.table, row);
            // As in PostgreSQL, a row that another part of the statement has changed is left alone.
            if ctx.has_earlier_writes() && ctx.was_written(&key(row)) {
                return Ok(ControlFlow::Continue(()));
            }
            if !joined {
                visit(ctx, std::mem::take(row))?;
            } else if std::mem::replace(&mut last_key, key(row)) != last_key {
                visit(ctx, row.clone())?;
            }
            Ok(ControlFlow::Continue(()))
        });
        ctx.store.will_lock(outer);
        run.map(drop)
    }

    /// All rows, before the first is written. Many rows are also locked by then: if one has changed,
    /// the statement starts over with all their locks, and so only once.
    fn collect(&self, frame: &Frame<'_>, ctx: &mut ExecCtx<'_>) -> Result<Found> {
        let table = &self.rules.table;
        let takes_locks = ctx.store.kind().takes_locks() && !table.is_view;
        let mut found = Found::default();
        let mut locks = Vec::new();
        self.run(frame, ctx, &mut |ctx, row| {
            locks.extend(takes_locks.then(|| lock_of(table, &row)));
            if locks.len() >= LOCK_BATCH_ROWS {
                ctx.store.lock_rows(&locks, self.lock)?;
                locks.clear();
                found.are_locked = true;
            }
            found.rows.push(row, ctx)
        })?;
        if found.are_locked {
            ctx.store.lock_rows(&locks, self.lock)?;
        }
        Ok(found)
    }

    /// Locks and writes the collected rows, batch by batch.
    fn write_all(&self, found: Found, ctx: &mut ExecCtx<'_>, write: &mut Writer<'_>) -> Result<()> {
        triggers::begin_statement(self.rules, ctx)?;
        let lock = (!found.are_locked).then_some(self.lock);
        for batch in found.rows.batches() {
            let rows = locked(self.rules, batch, lock, ctx)?;
            write(ctx, rows)?;
        }
        Ok(())
    }

    /// Locks and writes each row before the search goes on.
    fn stream(
        &self,
        frame: &Frame<'_>,
        ctx: &mut ExecCtx<'_>,
        write: &mut Writer<'_>,
    ) -> Result<()> {
        triggers::begin_statement(self.rules, ctx)?;
        self.run(frame, ctx, &mut |ctx, row| {
            let intent = ctx.store.will_lock(None);
            let rows = locked(self.rules, Ok(vec![row]), Some(self.lock), ctx)?;
            write(ctx, rows)?;
            ctx.store.will_lock(intent);
            Ok(())
        })
    }
}

/// The next batch of the rows that a search has found. `lock` is the one that they still lack.
fn locked(
    rules: &RowRules,
    batch: Result<Vec<Vec<Value>>>,
    lock: Option<RowLock>,
    ctx: &mut ExecCtx<'_>,
) -> Result<Vec<Vec<Value>>> {
    let rows = batch?;
    let Some(lock) = lock else {
        return Ok(rows);
    };
    let needs_locks = ctx.store.kind().takes_locks()
        || lock.mode == LockMode::Update && ctx.store.has(Property::MayBeLocked);
    if needs_locks && !rules.table.is_view {
        let one = |row: &Vec<Value>| lock_of(&rules.table, row);
        let locks: Vec<_> = rows.iter().map(one).collect();
        ctx.store.lock_rows(&locks, lock)?;
    }
    Ok(rows)
}

#[inline]
fn new_row(
    update: &Update,
    row: &[Value],
    frame: &Frame<'_>,
    ctx: &mut ExecCtx<'_>,
) -> Result<Vec<Value>> {
    let (rules, seen) = (&update.rules, frame.with_row(row));
    assigned(
        rules,
        &row[..rules.types.len()],
        &update.assignments,
        &seen,
        ctx,
    )
}

/// Appends its new row to each row that a search has found.
fn with_new_rows(
    update: &Update,
    found: Found,
    frame: &Frame<'_>,
    ctx: &mut ExecCtx<'_>,
) -> Result<Found> {
    let mut computed = Spool::default();
    let lock = (!found.are_locked).then(|| update_lock(&update.rules));
    for batch in found.rows.batches() {
        for mut row in locked(&update.rules, batch, lock, ctx)? {
            row.extend(new_row(update, &row, frame, ctx)?);
            computed.push(row, ctx)?;
        }
    }
    Ok(Found {
        rows: computed,
        ..found
    })
}

/// True if the new values of so many rows may be computed before the first of them is written.
fn may_look_ahead(update: &Update, rows: usize, ctx: &ExecCtx<'_>) -> bool {
    let rules = &update.rules;
    // With subqueries, the writes wait for all rows anyway.
    if rows < 2 || rules.in_order || update.subqueries {
        return false;
    }
    let mut values = update
        .assignments
        .iter()
        .map(|assignment| &assignment.value);
    // The order of a recorded call's reads is a stored format.
    if ctx.is_taped {
        let is_pure = |value: &Expr| !value.calls_volatile() && !value.reads_tables();
        let mut generated = rules.generated.iter().map(|generated| &generated.value);
        return values.all(is_pure) && generated.all(is_pure);
    }
    if !values.any(Expr::has_effects) {
        // A BEFORE trigger may give the row other keys than those that are locked for it.
        return rows > FEW_ROWS || !rules.has_before_row_trigger();
    }
    let mut later = rules.expressions().chain(update.returning.iter().flatten());
    rows > FEW_ROWS && !rules.has_before_row_trigger() && !later.any(Expr::has_effects)
}

/// Writes updates that have waited for the statement's subqueries: each old row with its new one.
fn update_postponed(rules: &RowRules, postponed: Spool, ctx: &mut ExecCtx<'_>) -> Result<()> {
    let writer = RowWriter::new(rules);
    for batch in postponed.batches() {
        writer.update_all(
            batch?,
            true,
            ctx,
            |_, both| Ok(both.split_off(rules.table.columns.len())),
            |ctx, old, new| writer.update(&old, &new, ctx),
        )?;
    }
    Ok(())
}

pub(crate) fn update(update: &Update, ctx: &mut ExecCtx<'_>, params: &[Value]) -> Result<Done> {
    let frame = Frame::new(params);
    let rules = &update.rules;
    let width = rules.table.columns.len();
    let search = Search {
        rules,
        steps: &update.steps,
        filter: update.filter.as_ref(),
        lock: update_lock(rules),
    };
    // A subquery must not see what the triggers write, so the new rows are computed first.
    let is_computed = update.subqueries && !rules.triggers.is_empty();
    // A subquery must not see the statement's writes, so these wait: each old row with its new one.
    let mut postponed = Spool::default();
    let (mut returned, mut count) = (Vec::new(), 0);
    let compute = |ctx: &mut ExecCtx<'_>, row: &mut Vec<Value>| {
        if is_computed {
            return Ok(row.split_off(row.len() - width));
        }
        new_row(update, row, &frame, ctx)
    };
    let mut write_row = |ctx: &mut ExecCtx<'_>, mut row: Vec<Value>, mut new: Vec<Value>| {
        let old = &row[..width];
        if !triggers::before_row(rules, Some(old), Some(&mut new), ctx)? {
            return Ok(());
        }
        if update.subqueries {
            postponed.push([old, &new].concat(), ctx)?;
        } else {
            RowWriter::new(rules).update(old, &new, ctx)?;
        }
        count += 1;
        if let Some(returning) = &update.returning {
            row.splice(..width, new);
            returned.push(eval_all(returning, &frame.with_row(&row), ctx)?);
        }
        Ok(())
    };
    let mut write = |ctx: &mut ExecCtx<'_>, rows: Vec<Vec<Value>>| {
        let looks_ahead = may_look_ahead(update, rows.len(), ctx);
        RowWriter::new(rules).update_all(rows, looks_ahead, ctx, compute, &mut write_row)
    };
    if rules.interleaves_search {
        search.stream(&frame, ctx, &mut write)?;
    } else {
        let mut found = search.collect(&frame, ctx)?;
        if is_computed {
            found = with_new_rows(update, found, &frame, ctx)?;
        }
        search.write_all(found, ctx, &mut write)?;
    }
    if update.subqueries {
        update_postponed(rules, postponed, ctx)?;
    }
    Ok(Done::new("UPDATE", count, returned))
}

pub(crate) fn delete(delete: &Delete, ctx: &mut ExecCtx<'_>, params: &[Value]) -> Result<Done> {
    let frame = Frame::new(params);
    let rules = &delete.rules;
    let width = rules.table.columns.len();
    let search = Search {
        rules,
        steps: &delete.steps,
        filter: delete.filter.as_ref(),
        lock: WRITE_LOCK,
    };
    // A subquery of RETURNING must not see the statement's writes.
    let postpones = delete.subqueries && delete.returning.is_some();
    let mut postponed = Spool::default();
    let (mut returned, mut count) = (Vec::new(), 0);
    let mut write = |ctx: &mut ExecCtx<'_>, rows: Vec<Vec<Value>>| -> Result<()> {
        if !postpones && (rows.len() > FEW_ROWS || !rules.has_before_row_trigger()) {
            RowWriter::new(rules).announce_deletes(&rows, ctx)?;
        }
        for row in rows {
            if !triggers::before_row(rules, Some(&row[..width]), None, ctx)? {
                continue;
            }
            if postpones {
                postponed.push(row[..width].to_vec(), ctx)?;
            } else {
                RowWriter::new(rules).delete(&row[..width], ctx)?;
            }
            count += 1;
            if let Some(returning) = &delete.returning {
                returned.push(eval_all(returning, &frame.with_row(&row), ctx)?);
            }
        }
        Ok(())
    };
    if rules.interleaves_search {
        search.stream(&frame, ctx, &mut write)?;
    } else {
        let found = search.collect(&frame, ctx)?;
        search.write_all(found, ctx, &mut write)?;
    }
    for batch in postponed.batches() {
        RowWriter::new(rules).delete_all(&batch?, ctx)?;
    }
    Ok(Done::new("DELETE", count, returned))
}
