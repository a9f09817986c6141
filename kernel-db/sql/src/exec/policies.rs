//! Applies the conditions of row-level security that `bind/policies.rs` has planned.

use bytes::Bytes;

use super::truth::truth;
use super::{ExecCtx, Frame};
use crate::catalog::denied;
use crate::plan::{Expr, PolicyCheck, RowRules};
use crate::{DataType, Value, codec};
use kernel_base::error::Result;

fn holds(condition: &Expr, row: &[Value], ctx: &mut ExecCtx<'_>) -> Result<bool> {
    Ok(truth(condition, &Frame::new(&[]).with_row(row), ctx)? == Some(true))
}

/// True if a scanned row passes its step's guard. `types` are those of the table's columns.
pub(super) fn is_visible(
    guard: &Expr,
    stored: &Bytes,
    types: &[DataType],
    ctx: &mut ExecCtx<'_>,
) -> Result<bool> {
    holds(guard, &codec::row::decode(stored, types)?, ctx)
}

/// A row that a write must check.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Checked {
    Inserted,
    Updated,
    /// The existing row that ON CONFLICT DO UPDATE has found.
    Conflicting,
}

/// 42501 if the row violates a policy.
#[inline]
pub(super) fn check(
    rules: &RowRules,
    kind: Checked,
    row: &[Value],
    ctx: &mut ExecCtx<'_>,
) -> Result<()> {
    let Some(policies) = &rules.policies else {
        return Ok(());
    };
    let (checks, clause) = match kind {
        Checked::Inserted => (&policies.inserted, ""),
        Checked::Updated => (&policies.updated, ""),
        Checked::Conflicting => (&policies.conflicting, " (USING expression)"),
    };
    for PolicyCheck { name, condition } in checks {
        if !holds(condition, row, ctx)? {
            let name = name.as_ref().map_or(String::new(), |n| format!(" \"{n}\""));
            let table = &rules.table.name;
            return Err(denied(format!(
                "new row violates row-level security policy{name}{clause} for table \"{table}\""
            )));
        }
    }
    Ok(())
}
