//! UPDATE, DELETE, and what all writes share: rows, their rules, and their index entries.
//!
//! UPDATE and DELETE collect their targets before they write (no row is met twice). An index entry
//! is written only if it changes.
//!
//! A subquery sees its tables as they were before the statement: with one in it, everything is evaluated before the first
//! write. Without one, row after row. Under `RowRules::interleaves_search`, each row is written as
//! soon as it is found, and the search reads the statement's snapshot.

use std::collections::HashSet;
use std::ops::ControlFlow;

use bytes::Bytes;

use super::arena::Pooled;
use super::branch::sign;
use super::entries::{self, Entry};
use super::eval::{eval, eval_all};
use super::heads::{self, Fields};
use super::policies::{self, Checked};
use super::spool::Spool;
use super::truth::truth;
use super::violations::{self, UniqueKey};
use super::{Done, ExecCtx, Frame, capture, cost, foreign_keys, keys, steps, triggers};
use crate::Value;
use crate::catalog::{ColumnDef, Table};
use crate::codec;
use crate::plan::{Assignment, Conflict, ConflictTarget, Delete, Expr, RowRules, Step, Update};
use kernel_base::branch::Command;
use kernel_base::error::{Error, Result};
use kernel_base::locks::{LockMode, WaitPolicy};
use kernel_base::shared;
use kernel_base::transaction::{RowLock, Slot};

/// Largest encoded row.
pub(crate) const ROW_BYTES_MAX: usize = 8 << 20;

/// What DELETE takes.
pub(super) const WRITE_LOCK: RowLock = RowLock {
    mode: LockMode::Update,
    wait: WaitPolicy::Wait,
};

/// A row that is in the way, and which key it shares with the new one. The key that ON CONFLICT names comes first: the
/// others count only if it is free. The row under the primary key may end after `fields`.
pub(super) fn conflict_of(
    rules: &RowRules,
    row: &[Value],
    key: &[u8],
    conflict: Option<&Conflict>,
    fields: Fields,
    ctx: &mut ExecCtx<'_>,
) -> Result<Option<(Bytes, ConflictTarget)>> {
    let table = &rules.table;
    let named = conflict.map_or(&[][..], |c| &c.targets);
    let unique = table.indexes.iter().enumerate().filter(|(_, x)| x.unique);
    let others = (!table.hidden_row_id)
        .then_some(ConflictTarget::PrimaryKey)
        .into_iter()
        .chain(unique.map(|(i, _)| ConflictTarget::Index(i)))
        .filter(|target| !named.contains(target));
    for target in named.iter().copied().chain(others) {
        let found = match target {
            ConflictTarget::Index(i) => entries::rival_row(rules, &table.indexes[i], row, ctx)?,
            ConflictTarget::PrimaryKey => {
                let slot = keys::slot_of(table, row);
                heads::row(fields, ctx, |ctx| ctx.store.get_to_write(key, slot))?
            }
        };
        if let Some(found) = found {
            return Ok(Some((found, target)));
        }
    }
    Ok(None)
}

/// 23505 for a row whose key is taken.
pub(super) fn duplicate(
    rules: &RowRules,
    target: ConflictTarget,
    row: &[Value],
    ctx: &mut ExecCtx<'_>,
) -> Error {
    let key = match target {
        ConflictTarget::Index(i) => entries::unique_key(rules, &rules.table.indexes[i], row, ctx),
        ConflictTarget::PrimaryKey => Ok(UniqueKey::primary(&rules.table, row)),
    };
    key.map_or_else(|error| error, |key| key.already_exists())
}

/// Computes the generated columns of a row.
#[inline]
pub(super) fn generate(rules: &RowRules, row: &mut [Value], ctx: &mut ExecCtx<'_>) -> Result<()> {
    for generated in &rules.generated {
        row[generated.column] = eval(&generated.value, &Frame::new(&[]).with_row(row), ctx)?;
    }
    Ok(())
}

/// NOT NULL and CHECK.
pub(super) fn check_row(
    rules: &RowRules,
    row: &[Value],
    frame: &Frame<'_>,
    ctx: &mut ExecCtx<'_>,
) -> Result<()> {
    let table = &rules.table;
    for (column, value) in table.columns.iter().zip(row) {
        if column.not_null && value.is_null() {
            violations::check_domains(rules, row, ctx)?;
            return Err(violations::null_written(table, &column.name, row));
        }
    }
    for (name, check) in &rules.checks {
        // Unknown is not a violation.
        if truth(check, &frame.with_row(row), ctx)? == Some(false) {
            return Err(violations::check_failed(table, name, row));
        }
    }
    Ok(())
}

/// The stored form of a row.
pub(super) fn row_value(table: &Table, row: &[Value]) -> Result<Bytes> {
    for (column, value) in table.columns.iter().zip(row) {
        check_type(column, value)?;
    }
    let length_max = codec::row::length_max(row);
    stored_row(table, length_max, |out| table.encode_row(out, row))
}

/// The row that `encode` writes, in one allocation. `length_max` is an estimate of its length.
#[inline]
pub(super) fn stored_row(
    table: &Table,
    length_max: usize,
    encode: impl FnOnce(&mut Vec<u8>) -> Result<()>,
) -> Result<Bytes> {
    if length_max <= shared::INLINE_BYTES_MAX {
        let mut row = Pooled::new();
        return encode(&mut row).map(|()| shared::copy(&row));
    }
    let mut row = Vec::with_capacity(length_max);
    encode(&mut row)?;
    check_length(table, row.len())?;
    Ok(row.into())
}

/// A value of another type than its column's is a fault of the binder. Written, nobody could read the row again.
#[inline]
pub(super) fn check_type(column: &ColumnDef, value: &Value) -> Result<()> {
    if value.is_of(column.data_type) {
        return Ok(());
    }
    Err(Error::internal(format!(
        "a value of type {} for column \"{}\" of type {}",
        value.data_type(),
        column.name,
        column.data_type
    )))
}

pub(super) fn check_length(table: &Table, length: usize) -> Result<()> {
    if length <= ROW_BYTES_MAX {
        return Ok(());
    }
    Err(Error::limit_exceeded(format!(
        "row of \"{}\" is {length} bytes long; at most {ROW_BYTES_MAX} are allowed",
        table.name,
    ))
    .hint("split large values over several rows"))
}

/// Writes a row that is known to be new, and its index entries.
pub fn put_row(rules: &RowRules, row: &[Value], key: &[u8], ctx: &mut ExecCtx<'_>) -> Result<()> {
    let value = row_value(&rules.table, row)?;
    ctx.steps(1 + cost::of_row(value.len()))?;
    super::storage_quota::add_row(rules, value.len(), ctx)?;
    sign(rules, Command::Insert, ctx);
    ctx.put_new(key, value, keys::slot_of(&rules.table, row))?;
    put_entries(rules, row, ctx)
}

/// As `put_row`, unless the key is taken: then it returns false.
pub(super) fn insert_row(
    rules: &RowRules,
    row: &[Value],
    key: &[u8],
    ctx: &mut ExecCtx<'_>,
) -> Result<bool> {
    let value = row_value(&rules.table, row)?;
    ctx.steps(1 + cost::of_row(value.len()))?;
    super::storage_quota::add_row(rules, value.len(), ctx)?;
    sign(rules, Command::Insert, ctx);
    if !ctx.insert(key, value, keys::slot_of(&rules.table, row))? {
        return Ok(false);
    }
    put_entries(rules, row, ctx).map(|()| true)
}

#[inline]
fn put_entries(rules: &RowRules, row: &[Value], ctx: &mut ExecCtx<'_>) -> Result<()> {
    for index in rules.table.all_indexes() {
        entries::put_new(rules, index, row, ctx)?;
    }
    Ok(())
}

/// Locks a row of an overlay before it is written. The write itself takes the weaker modes.
#[inline]
pub(super) fn lock_row(
    table: &Table,
    row: &[Value],
    lock: RowLock,
    ctx: &mut ExecCtx<'_>,
) -> Result<()> {
    if lock.mode == LockMode::Update && ctx.store.may_be_locked() {
        let key = keys::pooled_row_key(table, row);
        ctx.store.lock(&key, None, lock.mode, lock.wait)?;
    }
    Ok(())
}

/// Deletes a row that the transaction has locked.
pub(super) fn remove_row(rules: &RowRules, row: &[Value], ctx: &mut ExecCtx<'_>) -> Result<()> {
    let table = &rules.table;
    ctx.step()?;
    if table.is_view {
        return Ok(());
    }
    triggers::check_untouched(rules, row, "deleted", ctx)?;
    foreign_keys::note(rules, Some(row), None, ctx);
    capture::write(table, Some(row), None, ctx)?;
    let slot = keys::slot_of(table, row);
    sign(rules, Command::Delete, ctx);
    ctx.delete(&keys::pooled_row_key(table, row), slot)?;
    for index in table.all_indexes() {
        if index.has_terms {
            entries::exchange(rules, index, (Some(row), None), ctx)?;
        } else if let Some(entry) = Entry::of(rules, index, row, ctx)? {
            entry.hold(ctx.store)?;
            ctx.delete(&entry.key, entry.slot)?;
        }
    }
    triggers::after_row(rules, Some(row), None, ctx)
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

/// Writes `new` in the place of `old`; another primary key moves the row.
pub(super) fn replace_row(
    rules: &RowRules,
    old: &[Value],
    new: &[Value],
    frame: &Frame<'_>,
    ctx: &mut ExecCtx<'_>,
) -> Result<()> {
    let table = &rules.table;
    if table.is_view {
        return ctx.step();
    }
    triggers::check_untouched(rules, old, "updated", ctx)?;
    policies::check(rules, Checked::Updated, new, ctx)?;
    check_row(rules, new, frame, ctx)?;
    super::storage_quota::replace_row(rules, (old, new), ctx)?;
    let moved = table.primary_key.iter().any(|c| old[*c] != new[*c]);
    let key = keys::pooled_row_key(table, new);
    let (slot_before, slot) = (keys::slot_of(table, old), keys::slot_of(table, new));
    let moved = moved && *key != keys::row_key(table, old);
    if moved && let Some(rival) = ctx.store.get_to_write(&key, slot)? {
        entries::check_rival_unread(rules, &rival, ctx)?;
        return Err(UniqueKey::primary(table, new).already_exists());
    }
    foreign_keys::note(rules, Some(old), Some(new), ctx);
    capture::write(table, Some(old), Some(new), ctx)?;
    for index in table.all_indexes() {
        let changed = || index.columns.iter().any(|c| old[c.column] != new[c.column]);
        if moved || rules.computed(index).is_some() || changed() {
            entries::replace(rules, index, (old, new), ctx)?;
        }
    }
    ctx.step()?;
    sign(rules, Command::Update, ctx);
    if moved {
        ctx.delete(&keys::row_key(table, old), slot_before)?;
    }
    let value = row_value(table, new)?;
    ctx.steps(cost::of_row(value.len()))?;
    ctx.put(&key, value, slot)?;
    triggers::after_row(rules, Some(old), Some(new), ctx)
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

/// Receives a row to write, with the rows of FROM beside it.
type Visitor<'v> = dyn FnMut(&mut ExecCtx<'_>, Vec<Value>) -> Result<()> + 'v;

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
        let mut seen: HashSet<Vec<u8>> = HashSet::new();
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
            } else if seen.insert(key(row)) {
                visit(ctx, row.clone())?;
            }
            Ok(ControlFlow::Continue(()))
        });
        ctx.store.will_lock(outer);
        run.map(drop)
    }

    /// All rows, before the first is written.
    fn collect(&self, frame: &Frame<'_>, ctx: &mut ExecCtx<'_>) -> Result<Spool> {
        let mut found = Spool::default();
        self.run(frame, ctx, &mut |ctx, row| found.push(row, ctx))?;
        Ok(found)
    }

    /// Locks and writes the collected rows, batch by batch.
    fn write_all(
        &self,
        found: Spool,
        ctx: &mut ExecCtx<'_>,
        write: &mut Visitor<'_>,
    ) -> Result<()> {
        triggers::begin_statement(self.rules, ctx)?;
        for batch in found.batches() {
            for row in locked(self.rules, batch, self.lock, ctx)? {
                write(ctx, row)?;
            }
        }
        Ok(())
    }

    /// Locks and writes each row before the search goes on.
    fn stream(
        &self,
        frame: &Frame<'_>,
        ctx: &mut ExecCtx<'_>,
        write: &mut Visitor<'_>,
    ) -> Result<()> {
        triggers::begin_statement(self.rules, ctx)?;
        self.run(frame, ctx, &mut |ctx, row| {
            let intent = ctx.store.will_lock(None);
            for row in locked(self.rules, Ok(vec![row]), self.lock, ctx)? {
                write(ctx, row)?;
            }
            ctx.store.will_lock(intent);
            Ok(())
        })
    }
}

/// Locks the next batch of the rows that a search has found.
fn locked(
    rules: &RowRules,
    batch: Result<Vec<Vec<Value>>>,
    lock: RowLock,
    ctx: &mut ExecCtx<'_>,
) -> Result<Vec<Vec<Value>>> {
    let rows = batch?;
    let needs_locks = ctx.store.kind().takes_locks()
        || lock.mode == LockMode::Update && ctx.store.may_be_locked();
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
    found: Spool,
    frame: &Frame<'_>,
    ctx: &mut ExecCtx<'_>,
) -> Result<Spool> {
    let mut computed = Spool::default();
    for batch in found.batches() {
        for mut row in locked(&update.rules, batch, update_lock(&update.rules), ctx)? {
            row.extend(new_row(update, &row, frame, ctx)?);
            computed.push(row, ctx)?;
        }
    }
    Ok(computed)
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
    let mut write = |ctx: &mut ExecCtx<'_>, mut row: Vec<Value>| -> Result<()> {
        let mut new = if is_computed {
            row.split_off(row.len() - width)
        } else {
            new_row(update, &row, &frame, ctx)?
        };
        let old = &row[..width];
        if !triggers::before_row(rules, Some(old), Some(&mut new), ctx)? {
            return Ok(());
        }
        if update.subqueries {
            postponed.push([old, &new].concat(), ctx)?;
        } else {
            replace_row(rules, old, &new, &frame, ctx)?;
        }
        count += 1;
        if let Some(returning) = &update.returning {
            row.splice(..width, new);
            returned.push(eval_all(returning, &frame.with_row(&row), ctx)?);
        }
        Ok(())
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
        for batch in postponed.batches() {
            for both in batch? {
                replace_row(rules, &both[..width], &both[width..], &frame, ctx)?;
            }
        }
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
    let mut write = |ctx: &mut ExecCtx<'_>, row: Vec<Value>| -> Result<()> {
        if !triggers::before_row(rules, Some(&row[..width]), None, ctx)? {
            return Ok(());
        }
        if postpones {
            postponed.push(row[..width].to_vec(), ctx)?;
        } else {
            remove_row(rules, &row[..width], ctx)?;
        }
        count += 1;
        if let Some(returning) = &delete.returning {
            returned.push(eval_all(returning, &frame.with_row(&row), ctx)?);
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
        batch?
            .iter()
            .try_for_each(|row| remove_row(rules, row, ctx))?;
    }
    Ok(Done::new("DELETE", count, returned))
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::DataType::{Float8, Int4, Varchar};
    use crate::catalog::ColumnDef;

    #[test]
    fn a_value_of_another_type_is_never_stored() {
        let columns = [("a", Int4), ("b", Varchar), ("c", Float8)];
        let table = &Table {
            columns: columns.map(|(name, of)| ColumnDef::new(name, of)).into(),
            primary_key: vec![0],
            ..Table::default()
        };
        let record = |row: [Value; 3]| row_value(table, &row);
        let text = || Value::text("x");
        assert!(record([Value::Int4(1), text(), Value::Float8(1.5)]).is_ok());
        assert!(record([Value::Int4(1), Value::Null, Value::Null]).is_ok());
        for row in [
            [Value::Float8(1.0), text(), Value::Null],
            [Value::Int8(1), text(), Value::Null],
            [Value::Int4(1), Value::Int4(1), Value::Null],
            [Value::Int4(1), text(), Value::Int4(1)],
        ] {
            assert_eq!(record(row).unwrap_err().sqlstate(), "XX000");
        }
    }
}
