//! UPDATE, DELETE, and what all writes share: rows, their rules, and their index entries.
//!
//! UPDATE and DELETE collect their targets before they write (no row is met twice). An index entry is written only if it
//! changes. Uniqueness is checked where the entry lives: with the row if the index has the partition key, else where
//! the hash of its values says.
//!
//! A subquery sees its tables as they were before the statement: with one in it, everything is evaluated before the first
//! write. Without one, row after row.

use std::collections::HashSet;
use std::ops::ControlFlow;

use bytes::Bytes;

use super::eval::{eval, eval_all};
use super::truth::truth;
use super::{Done, ExecCtx, Frame, cost, keys, steps};
use crate::Value;
use crate::catalog::{Index, Table};
use crate::codec;
use crate::codec::key::prefix_end;
use crate::plan::{Assignment, Conflict, ConflictTarget, Delete, RowRules, Step, Update};
use crate::text;
use kernel_base::error::{Error, Result, Subject};
use kernel_base::locks::{LockMode, WaitPolicy};
use kernel_base::transaction::{RowLock, Scan, Slot, Store};

/// Largest encoded row.
pub const ROW_BYTES_MAX: usize = 8 << 20;
/// Rows up to this size share an allocation with their key.
const SHARED_BYTES_MAX: usize = 256;

/// What DELETE and ON CONFLICT DO UPDATE take.
pub(super) const WRITE_LOCK: RowLock = RowLock {
    mode: LockMode::Update,
    wait: WaitPolicy::Wait,
};

/// A row that is in the way, and which key it shares with the new one. The key that ON CONFLICT names comes first: the
/// others count only if it is free.
pub(super) fn conflict_of(
    rules: &RowRules,
    row: &[Value],
    key: &[u8],
    conflict: Option<&Conflict>,
    ctx: &mut ExecCtx<'_>,
) -> Result<Option<(Bytes, ConflictTarget)>> {
    let table = &rules.table;
    let named = conflict.map(|c| c.target);
    let named = named.filter(|target| *target != ConflictTarget::Any);
    let unique = table.indexes.iter().enumerate().filter(|(_, x)| x.unique);
    let others = (!table.hidden_row_id)
        .then_some(ConflictTarget::PrimaryKey)
        .into_iter()
        .chain(unique.map(|(i, _)| ConflictTarget::Index(i)))
        .filter(|target| Some(*target) != named);
    for target in named.into_iter().chain(others) {
        let found = match target {
            ConflictTarget::Index(i) => unique_row(table, &table.indexes[i], row, ctx)?,
            _ => ctx.store.get_to_write(key, keys::slot_of(table, row))?,
        };
        if let Some(found) = found {
            return Ok(Some((found, target)));
        }
    }
    Ok(None)
}

/// The row that has the same values in a unique index; nulls are never the same.
fn unique_row(
    table: &Table,
    index: &Index,
    row: &[Value],
    ctx: &mut ExecCtx<'_>,
) -> Result<Option<Bytes>> {
    let Some((key, value)) = entry_of(table, index, row, ctx.store)? else {
        return Ok(None);
    };
    let row_key = keys::row_key_of_entry(table.id, &key, &value)?;
    let slot = keys::slot_of_key(table, &row_key);
    let row = ctx.store.get_to_write(&row_key, slot)?;
    row.map(Some).ok_or_else(|| {
        Error::new(
            "XX001",
            format!(
                "index \"{}\" has an entry for a row that does not exist",
                index.name
            ),
        )
    })
}

/// The entry with the same values in a unique index.
pub(super) fn entry_of(
    table: &Table,
    index: &Index,
    row: &[Value],
    store: &mut dyn Store,
) -> Result<Option<(Bytes, Bytes)>> {
    let Some(same) = SameValues::of(table, index, row) else {
        return Ok(None);
    };
    let mut found = Vec::new();
    store.scan_to_write(same.scan(), &mut found)?;
    Ok(found.pop())
}

/// The entries of a unique index that have the values of one row: at most one.
struct SameValues {
    from: Vec<u8>,
    to: Vec<u8>,
    slot: Option<Slot>,
}

impl SameValues {
    /// None for a row with a null among them, which is the same as no other.
    fn of(table: &Table, index: &Index, row: &[Value]) -> Option<Self> {
        if !index.unique || index.columns.iter().any(|c| row[c.column].is_null()) {
            return None;
        }
        let from = keys::index_prefix(table, index, row);
        let to = prefix_end(&from).unwrap_or_else(|| vec![0xff; from.len() + 1]);
        let slot = keys::slot_of_entry(table, index, row);
        Some(Self { from, to, slot })
    }

    fn scan(&self) -> Scan<'_> {
        Scan {
            from: &self.from,
            to: &self.to,
            reverse: false,
            limit: 1,
            slot: self.slot,
        }
    }
}

/// Says that `entry_of` is about to be asked about all of `rows`, so that the entries can come together.
pub(super) fn expect_entries<'a>(
    table: &Table,
    indexes: impl Iterator<Item = &'a Index>,
    rows: &[Vec<Value>],
    store: &mut dyn Store,
) -> Result<()> {
    if !store.takes_locks() {
        return Ok(());
    }
    let same: Vec<SameValues> = indexes
        .flat_map(|index| {
            rows.iter()
                .filter_map(move |row| SameValues::of(table, index, row))
        })
        .collect();
    let scans: Vec<_> = same.iter().map(SameValues::scan).collect();
    store.expect_ranges(&scans)
}

/// Makes others that want the values of this entry wait until it is decided whether they are free.
fn hold_unique(table: &Table, index: &Index, row: &[Value], ctx: &mut ExecCtx<'_>) -> Result<()> {
    if index.unique && ctx.store.takes_locks() {
        entry_of(table, index, row, ctx.store)?;
    }
    Ok(())
}

pub(super) fn duplicate(table: &Table, target: ConflictTarget, row: &[Value]) -> Error {
    let (name, columns) = match target {
        ConflictTarget::Index(i) => {
            let index = &table.indexes[i];
            (
                index.name.as_str(),
                index.columns.iter().map(|c| c.column).collect(),
            )
        }
        _ => (table.primary_key_name.as_str(), table.primary_key.clone()),
    };
    duplicate_key(table, name, &columns, row)
}

/// 23505 naming the constraint and the values.
pub fn duplicate_key(table: &Table, name: &str, columns: &[usize], row: &[Value]) -> Error {
    let names: Vec<&str> = columns
        .iter()
        .map(|c| table.columns[*c].name.as_str())
        .collect();
    let values: Vec<String> = columns.iter().map(|c| shown(&row[*c])).collect();
    Error::new(
        "23505",
        format!("duplicate key value violates unique constraint \"{name}\""),
    )
    .detail(format!(
        "Key ({})=({}) already exists.",
        names.join(", "),
        values.join(", ")
    ))
    .about(constraint(table, name))
}

fn constraint(table: &Table, name: &str) -> Subject {
    Subject {
        table: table.name.clone(),
        column: None,
        constraint: Some(name.to_owned()),
    }
}

fn shown(value: &Value) -> String {
    text::to_text(value).map_or_else(|| "null".to_string(), |t| t.to_string())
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
            let message = format!(
                "null value in column \"{}\" of relation \"{}\" violates not-null constraint",
                column.name, table.name
            );
            let subject = Subject {
                table: table.name.clone(),
                column: Some(column.name.clone()),
                constraint: None,
            };
            let error = Error::new("23502", message).detail(failing_row(table, row));
            return Err(error.about(subject));
        }
    }
    for (name, check) in &rules.checks {
        // Unknown is not a violation.
        if truth(check, &frame.with_row(row), ctx)? == Some(false) {
            let message = format!(
                "new row for relation \"{}\" violates check constraint \"{name}\"",
                table.name
            );
            let error = Error::new("23514", message).detail(failing_row(table, row));
            return Err(error.about(constraint(table, name)));
        }
    }
    Ok(())
}

fn failing_row(table: &Table, row: &[Value]) -> String {
    let visible = table.visible_columns().len();
    let values: Vec<String> = row[..visible].iter().map(shown).collect();
    format!("Failing row contains ({}).", values.join(", "))
}

/// Key and value of a row. Small ones share one allocation, which lives as long as the value: the store copies keys.
fn row_record(table: &Table, mut key: Vec<u8>, row: &[Value]) -> Result<(Bytes, Bytes)> {
    check_types(table, row)?;
    let length_max = codec::row::length_max(row);
    if length_max > SHARED_BYTES_MAX {
        let mut value = Vec::with_capacity(length_max);
        codec::row::encode_into(&mut value, row)?;
        check_length(table, value.len())?;
        key.shrink_to_fit();
        return Ok((key.into(), value.into()));
    }
    let begins = key.len();
    codec::row::encode_into(&mut key, row)?;
    let mut key = Bytes::from(key);
    let value = key.split_off(begins);
    Ok((key, value))
}

/// A value of another type than its column's is a fault of the binder. Written, nobody could read the row again.
fn check_types(table: &Table, row: &[Value]) -> Result<()> {
    for (column, value) in table.columns.iter().zip(row) {
        if !value.is_of(column.data_type) {
            return Err(Error::internal(format!(
                "a value of type {} for column \"{}\" of type {}",
                value.data_type(),
                column.name,
                column.data_type
            )));
        }
    }
    Ok(())
}

fn check_length(table: &Table, length: usize) -> Result<()> {
    if length <= ROW_BYTES_MAX {
        return Ok(());
    }
    Err(Error::new(
        "54000",
        format!(
            "row of \"{}\" is {length} bytes long; at most {ROW_BYTES_MAX} are allowed",
            table.name,
        ),
    )
    .hint("split large values over several rows"))
}

/// Writes a row that is known to be new.
pub(super) fn store_row(
    rules: &RowRules,
    row: &[Value],
    key: Vec<u8>,
    ctx: &mut ExecCtx<'_>,
) -> Result<()> {
    let table = &rules.table;
    ctx.step()?;
    let slot = keys::slot_of(table, row);
    let (key, value) = row_record(table, key, row)?;
    ctx.steps(cost::of_row(value.len()))?;
    ctx.put_new(key, value, slot)?;
    for index in &table.indexes {
        // An entry ends with its row's primary key: as the row was absent, so is the entry.
        let (key, value) = keys::index_entry(table, index, row)?;
        let slot = keys::slot_of_entry(table, index, row);
        ctx.put_new(key.into(), value, slot)?;
    }
    Ok(())
}

fn remove_row(table: &Table, row: &[Value], ctx: &mut ExecCtx<'_>) -> Result<()> {
    ctx.step()?;
    let slot = keys::slot_of(table, row);
    ctx.delete(&keys::row_key(table, row), slot)?;
    for index in &table.indexes {
        hold_unique(table, index, row, ctx)?;
        let (key, _) = keys::index_entry(table, index, row)?;
        let slot = keys::slot_of_entry(table, index, row);
        ctx.delete(&key, slot)?;
    }
    Ok(())
}

pub(super) fn assigned(
    old: &[Value],
    list: &[Assignment],
    frame: &Frame<'_>,
    ctx: &mut ExecCtx<'_>,
) -> Result<Vec<Value>> {
    let mut new = old.to_vec();
    for assignment in list {
        new[assignment.column] = eval(&assignment.value, frame, ctx)?;
    }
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
    check_row(rules, new, frame, ctx)?;
    let moved = table.primary_key.iter().any(|c| old[*c] != new[*c]);
    let key = keys::row_key(table, new);
    let (slot_before, slot) = (keys::slot_of(table, old), keys::slot_of(table, new));
    let moved = moved && key != keys::row_key(table, old);
    if moved && ctx.store.get_to_write(&key, slot)?.is_some() {
        return Err(duplicate(table, ConflictTarget::PrimaryKey, new));
    }
    for (i, index) in table.indexes.iter().enumerate() {
        let changed = index.columns.iter().any(|c| old[c.column] != new[c.column]);
        if !changed && !moved {
            continue;
        }
        if changed
            && index.unique
            && differs_in(table, index, old, new)
            && unique_row(table, index, new, ctx)?.is_some()
        {
            return Err(duplicate(table, ConflictTarget::Index(i), new));
        }
        let (before, _) = keys::index_entry(table, index, old)?;
        let (after, value) = keys::index_entry(table, index, new)?;
        if before != after {
            if changed {
                hold_unique(table, index, old, ctx)?;
            }
            let slot_before = keys::slot_of_entry(table, index, old);
            let slot = keys::slot_of_entry(table, index, new);
            ctx.delete(&before, slot_before)?;
            ctx.put(after.into(), value, slot)?;
        }
    }
    ctx.step()?;
    if moved {
        ctx.delete(&keys::row_key(table, old), slot_before)?;
    }
    let (key, value) = row_record(table, key, new)?;
    ctx.steps(cost::of_row(value.len()))?;
    ctx.put(key, value, slot)
}

/// As PostgreSQL: an update of other columns than keys leaves FOR KEY SHARE alone.
fn update_lock(table: &Table, assignments: &[Assignment]) -> RowLock {
    let in_key = |column: usize| {
        let mut unique = table.indexes.iter().filter(|i| i.unique);
        table.primary_key.contains(&column)
            || unique.any(|i| i.columns.iter().any(|c| c.column == column))
    };
    let mode = match assignments.iter().any(|a| in_key(a.column)) {
        true => LockMode::Update,
        false => LockMode::NoKeyUpdate,
    };
    RowLock { mode, ..WRITE_LOCK }
}

/// What locks a row: its key and slot.
pub(super) fn lock_of(table: &Table, row: &[Value]) -> (Bytes, Option<Slot>) {
    (keys::row_key(table, row).into(), keys::slot_of(table, row))
}

/// Whether two rows have different keys in an index (0.0 and -0.0 have the same).
fn differs_in(table: &Table, index: &Index, old: &[Value], new: &[Value]) -> bool {
    keys::index_prefix(table, index, old) != keys::index_prefix(table, index, new)
}

/// Rows that a statement writes to, each with the rows of FROM beside it; each row of the table once.
fn targets(
    rules: &RowRules,
    steps: &[Step],
    filter: Option<&crate::plan::Expr>,
    lock: RowLock,
    frame: &Frame<'_>,
    ctx: &mut ExecCtx<'_>,
) -> Result<Vec<Vec<Value>>> {
    let mut found: Vec<Vec<Value>> = Vec::new();
    if let Some(filter) = filter
        && truth(filter, frame, ctx)? != Some(true)
    {
        return Ok(found);
    }
    let joined = steps.len() > 1;
    let mut seen: HashSet<Vec<u8>> = HashSet::new();
    // The tables of FROM are only read.
    let outer = ctx.store.will_lock((!joined).then_some(lock));
    let run = steps::run(steps, frame, ctx, &mut |_, row| {
        if !joined {
            found.push(std::mem::take(row));
        } else if seen.insert(keys::row_key(&rules.table, row)) {
            found.push(row.clone());
        }
        Ok(ControlFlow::Continue(()))
    });
    ctx.store.will_lock(outer);
    let _ = run?;
    if ctx.has_earlier_writes() {
        // As in PostgreSQL, a row that another part of the statement has changed is left alone.
        found.retain(|row| !ctx.was_written(&keys::row_key(&rules.table, row)));
    }
    if ctx.store.takes_locks() {
        let one = |row: &Vec<Value>| lock_of(&rules.table, row);
        let locks: Vec<_> = found.iter().map(one).collect();
        ctx.store.lock_rows(&locks, lock)?;
    }
    Ok(found)
}

pub fn update(update: &Update, ctx: &mut ExecCtx<'_>, params: &[Value]) -> Result<Done> {
    let frame = Frame::new(params);
    let rules = &update.rules;
    let width = rules.table.columns.len();
    let filter = update.filter.as_ref();
    let lock = update_lock(&rules.table, &update.assignments);
    let found = targets(rules, &update.steps, filter, lock, &frame, ctx)?;
    if update.subqueries {
        return evaluate_then_write(update, found, &frame, ctx);
    }
    let mut returned = Vec::new();
    let count = found.len() as u64;
    for mut row in found {
        let new = assigned(
            &row[..width],
            &update.assignments,
            &frame.with_row(&row),
            ctx,
        )?;
        replace_row(rules, &row[..width], &new, &frame, ctx)?;
        if let Some(returning) = &update.returning {
            row.splice(..width, new);
            returned.push(eval_all(returning, &frame.with_row(&row), ctx)?);
        }
    }
    Ok(Done::new("UPDATE", count, returned))
}

fn evaluate_then_write(
    update: &Update,
    found: Vec<Vec<Value>>,
    frame: &Frame<'_>,
    ctx: &mut ExecCtx<'_>,
) -> Result<Done> {
    let width = update.rules.table.columns.len();
    let mut returned = Vec::new();
    let mut changes = Vec::with_capacity(found.len());
    for mut row in found {
        let seen = frame.with_row(&row);
        let new = assigned(&row[..width], &update.assignments, &seen, ctx)?;
        let old: Vec<Value> = row.splice(..width, new.iter().cloned()).collect();
        if let Some(returning) = &update.returning {
            returned.push(eval_all(returning, &frame.with_row(&row), ctx)?);
        }
        changes.push((old, new));
    }
    for (old, new) in &changes {
        replace_row(&update.rules, old, new, frame, ctx)?;
    }
    Ok(Done::new("UPDATE", changes.len() as u64, returned))
}

pub fn delete(delete: &Delete, ctx: &mut ExecCtx<'_>, params: &[Value]) -> Result<Done> {
    let frame = Frame::new(params);
    let rules = &delete.rules;
    let width = rules.table.columns.len();
    let filter = delete.filter.as_ref();
    let found = targets(rules, &delete.steps, filter, WRITE_LOCK, &frame, ctx)?;
    let mut returned = Vec::new();
    let count = found.len() as u64;
    let (before, after) = match delete.subqueries {
        true => (delete.returning.as_ref(), None),
        false => (None, delete.returning.as_ref()),
    };
    if let Some(returning) = before {
        for row in &found {
            returned.push(eval_all(returning, &frame.with_row(row), ctx)?);
        }
    }
    for row in found {
        remove_row(&rules.table, &row[..width], ctx)?;
        if let Some(returning) = after {
            returned.push(eval_all(returning, &frame.with_row(&row), ctx)?);
        }
    }
    Ok(Done::new("DELETE", count, returned))
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::testing::Database;

    #[test]
    fn a_value_of_another_type_is_never_stored() {
        let sql = "CREATE TABLE t (a int PRIMARY KEY, b varchar, c float8)";
        let catalog = Database::with(sql).catalog;
        let table = catalog.table(None, "t").unwrap();
        let record = |row: [Value; 3]| row_record(table, Vec::new(), &row);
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
