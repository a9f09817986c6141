//! Queries that lock the rows they show.
//!
//! Rows are locked after ORDER BY and the select list, and before LIMIT counts them, as in
//! PostgreSQL: a reader of a queue that skips what is locked takes the first rows that are free. A
//! reader that may stop early acts as a LIMIT. Only one that wants all rows locks them together.

use std::ops::ControlFlow;

use super::kept::Kept;
use super::query::{Sink, complete, projected, sort_rows};
use super::truth::truth;
use super::{ExecCtx, Frame, keys, steps};
use crate::explain::Operator;
use crate::plan::{Expr, Query, QueryBody, Step, TableLock};
use crate::{Value, codec};
use kernel_base::error::Result;
use kernel_base::transaction::{Property, RowLock, SlotKey};

/// For each locking clause, the row of the table behind a result row; none in the place of an
/// outer join.
pub(super) type Behind = Vec<Option<SlotKey>>;

/// False if no row of the query can be locked by another transaction, or be changed by this
/// statement before its lock.
pub(super) fn are_needed(query: &Query, ctx: &ExecCtx<'_>) -> bool {
    ctx.store.has(Property::MayBeLocked)
        || ctx.hides_rows_from_locks()
        || ctx.snapshots.view.is_some() && has_calls(query)
}

fn has_calls(query: &Query) -> bool {
    let mut found = false;
    query.expressions(&mut |expr: &Expr| found |= expr.has_effects());
    found
}

/// The lock that every row which the steps read is about to get.
pub(super) fn intent(steps: &[Step], locks: &[TableLock]) -> Option<RowLock> {
    match (steps, locks) {
        ([_], [one]) => Some(one.lock),
        _ => None,
    }
}

/// Rows of a locking query before LIMIT and OFFSET. `is_stopped`: its reader may want only the
/// first ones.
pub(super) fn body(
    query: &Query,
    is_stopped: bool,
    frame: &Frame<'_>,
    ctx: &mut ExecCtx<'_>,
    sink: &mut Sink<'_>,
) -> Result<()> {
    let QueryBody::Select { steps, filter, .. } = &query.body else {
        return Ok(());
    };
    if let Some(filter) = filter
        && truth(filter, frame, ctx)? != Some(true)
    {
        return Ok(());
    }
    let has_limit = query.limit.is_some();
    let is_one_by_one = has_limit
        || !query.late.is_empty()
        || !query.has_one_row_at_most() && (is_stopped || has_calls(query));
    // Without ORDER BY, the search ends as soon as enough rows are locked.
    let streams = is_one_by_one && query.sort.is_empty();
    let mut pass = |ctx: &mut ExecCtx<'_>, row: Vec<Value>, behind: Behind| {
        let mut lock_and_pass = |ctx: &mut ExecCtx<'_>, row: Vec<Value>| {
            if lock(&query.locks, std::slice::from_ref(&behind), ctx)? != [true] {
                return Ok(true);
            }
            ctx.count(query, Operator::Sort, 0, 1);
            sink(ctx, row)
        };
        if query.late.is_empty() {
            lock_and_pass(ctx, row)
        } else {
            complete(query, row, frame, ctx, &mut lock_and_pass)
        }
    };
    let mut kept = Vec::new();
    let mut count = Kept::new("FOR UPDATE");
    let intent = intent(steps, &query.locks);
    let is_sparing = streams && is_stopped && !has_limit;
    let was_sparing = std::mem::replace(&mut ctx.batch.is_sparing, is_sparing);
    ctx.store.will_lock(intent);
    let run = steps::run(steps, frame, ctx, &mut |ctx, row| {
        let made = projected(query, row, frame, ctx)?;
        let behind = rows_behind(&query.locks, row);
        if !streams {
            count.add(ctx, &made)?;
            kept.push((made, behind));
            return Ok(ControlFlow::Continue(()));
        }
        // Whoever gets the row reads for himself.
        ctx.store.will_lock(None);
        ctx.batch.is_sparing = false;
        let more = pass(ctx, made, behind);
        ctx.batch.is_sparing = is_sparing;
        ctx.store.will_lock(intent);
        Ok(if more? {
            ControlFlow::Continue(())
        } else {
            ControlFlow::Break(())
        })
    });
    ctx.store.will_lock(None);
    ctx.batch.is_sparing = was_sparing;
    let _ = run?;
    sort_rows(&mut kept, &query.sort, |(row, _)| row);
    if is_one_by_one {
        for (row, behind) in kept {
            if !pass(ctx, row, behind)? {
                break;
            }
        }
        return Ok(());
    }
    let (rows, behind): (Vec<_>, Vec<_>) = kept.into_iter().unzip();
    let locked = lock(&query.locks, &behind, ctx)?;
    for (row, _) in rows.into_iter().zip(locked).filter(|(_, locked)| *locked) {
        ctx.count(query, Operator::Sort, 0, 1);
        if !sink(ctx, row)? {
            break;
        }
    }
    Ok(())
}

/// `row` is a row of FROM.
pub(super) fn rows_behind(locks: &[TableLock], row: &[Value]) -> Behind {
    locks.iter().map(|lock| behind(lock, row)).collect()
}

pub(super) fn behind(lock: &TableLock, row: &[Value]) -> Option<SlotKey> {
    let values = lock.key.iter().map(|place| &row[*place]);
    if values.clone().any(Value::is_null) {
        return None;
    }
    let mut key = keys::start(lock.table.id, 0);
    values.for_each(|value| codec::key::encode_value(&mut key, value, false));
    let of_key = || lock.key.first().map(|place| codec::slot(&row[*place]));
    Some((key.into(), lock.table.home.or_else(of_key)))
}

/// Which of the rows are locked with everything behind them. As in PostgreSQL, a row is left out
/// if the transaction has changed it since the query began.
pub(super) fn lock(
    locks: &[TableLock],
    rows: &[Behind],
    ctx: &mut ExecCtx<'_>,
) -> Result<Vec<bool>> {
    let is_current = |behind: &Behind| {
        let mut keys = behind.iter().flatten();
        !keys.any(|(key, _)| ctx.is_hidden_from_locks(key))
    };
    let mut locked: Vec<bool> = rows.iter().map(is_current).collect();
    for (n, clause) in locks.iter().enumerate() {
        let (mut keys, mut places) = (Vec::new(), Vec::new());
        for (place, behind) in rows.iter().enumerate() {
            if let Some(key) = behind[n].as_ref().filter(|_| locked[place]) {
                keys.push(key.clone());
                places.push(place);
            }
        }
        super::branch::note_row_locks(&keys, clause.lock.mode, ctx)?;
        let taken = ctx.store.lock_rows(&keys, clause.lock)?;
        for (place, taken) in places.into_iter().zip(taken) {
            locked[place] = taken;
        }
    }
    Ok(locked)
}
