//! Generated columns, type modifiers, NOT NULL, CHECK, and the search for a row with the same unique key.

use bytes::Bytes;

use crate::Value;
use crate::cast::{CastContext, fit, is_fitted};
use crate::catalog::{ColumnDef, Table};
use crate::exec::eval::eval;
use crate::exec::heads::{self, Fields};
use crate::exec::truth::truth;
use crate::exec::violations::{self, UniqueKey};
use crate::exec::{ExecCtx, Frame, entries, keys};
use crate::plan::{Conflict, ConflictTarget, RowRules};
use kernel_base::error::{Error, Result};

/// The unique keys of a table. Those that ON CONFLICT names come first: the others count only if
/// these are free.
#[inline]
pub(super) fn conflict_targets(
    table: &Table,
    conflict: Option<&Conflict>,
) -> impl Iterator<Item = ConflictTarget> {
    let named = conflict.map_or(&[][..], |c| &c.targets);
    let unique = table.indexes.iter().enumerate().filter(|(_, x)| x.unique);
    let others = (!table.hidden_row_id)
        .then_some(ConflictTarget::PrimaryKey)
        .into_iter()
        .chain(unique.map(|(i, _)| ConflictTarget::Index(i)))
        .filter(move |target| !named.contains(target));
    named.iter().copied().chain(others)
}

/// A row that is in the way, and which key it shares with the new one. The row under the primary
/// key may end after `fields`.
pub fn conflict_of(
    rules: &RowRules,
    row: &[Value],
    key: &[u8],
    conflict: Option<&Conflict>,
    fields: Fields,
    ctx: &mut ExecCtx<'_>,
) -> Result<Option<(Bytes, ConflictTarget)>> {
    let table = &rules.table;
    for target in conflict_targets(table, conflict) {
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
pub fn duplicate(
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
pub fn generate(rules: &RowRules, row: &mut [Value], ctx: &mut ExecCtx<'_>) -> Result<()> {
    for generated in &rules.generated {
        row[generated.column] = eval(&generated.value, &Frame::new(&[]).with_row(row), ctx)?;
    }
    Ok(())
}

/// Refuses a value that its column's modifier forbids, if the write has changed that column.
#[inline]
pub fn check_modifiers(
    rules: &RowRules,
    row: &[Value],
    is_changed: impl Fn(usize) -> bool,
) -> Result<()> {
    for &(at, modifier) in &rules.modifiers {
        if !is_fitted(&row[at], modifier) && is_changed(at) {
            return Err(not_fitted(&rules.table.columns[at], &row[at], modifier));
        }
    }
    Ok(())
}

/// The error of an assignment. A value that an assignment would round is a fault of the binder.
#[cold]
fn not_fitted(column: &ColumnDef, value: &Value, modifier: u32) -> Error {
    let fitted = fit(value.clone(), modifier, CastContext::Assignment);
    fitted.err().unwrap_or_else(|| {
        let type_name = column.data_type.name_with(Some(modifier));
        Error::internal(format!(
            "a value for column \"{}\" was not converted to {type_name}",
            column.name
        ))
    })
}

/// NOT NULL and CHECK.
pub fn check_row(rules: &RowRules, row: &[Value], ctx: &mut ExecCtx<'_>) -> Result<()> {
    let table = &rules.table;
    for (column, value) in table.columns.iter().zip(row) {
        if column.not_null && value.is_null() {
            violations::check_domains(rules, row, ctx)?;
            return Err(violations::null_written(table, &column.name, row));
        }
    }
    for (name, check) in &rules.checks {
        // Unknown is not a violation.
        if truth(check, &Frame::new(&[]).with_row(row), ctx)? == Some(false) {
            return Err(violations::check_failed(table, name, row));
        }
    }
    Ok(())
}
