//! Applies the conditions of row-level security that `bind/policies.rs` has planned.

use std::mem::{swap, take};
use std::rc::Rc;

use bytes::Bytes;

use super::spill::RowList;
use super::statement::StatementState;
use super::truth::truth;
use super::{ExecCtx, Frame};
use crate::catalog::denied;
use crate::plan::{Expr, PolicyCheck, RowRules};
use crate::{DataType, Value, codec};
use kernel_base::error::Result;
use kernel_base::transaction::Property;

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
    let row = codec::row::decode(stored, types)?;
    if !holds(guard, &row, ctx)? {
        return Ok(false);
    }
    // A policy may look up rights in other tables. A right that was revoked since must not open the
    // past, and one that was granted since may be for a new object with the same key.
    if ctx.store.has(Property::IsPast) && guard.reads_tables() {
        return holds_now(guard, &row, ctx);
    }
    Ok(true)
}

impl Expr {
    pub(crate) fn reads_tables(&self) -> bool {
        let mut found = false;
        self.walk(&mut |e| found |= matches!(e, Expr::Subquery { .. } | Expr::Routine(_)));
        found
    }
}

/// What a statement that reads the past has cached while its guards read the present.
#[derive(Default)]
pub(super) struct PresentCaches {
    subqueries: Vec<(usize, Value)>,
    working: Vec<(usize, Rc<RowList>)>,
    statement: Option<Box<StatementState>>,
}

impl PresentCaches {
    fn exchange(&mut self, ctx: &mut ExecCtx<'_>) {
        swap(&mut self.subqueries, &mut ctx.subqueries);
        swap(&mut self.working, &mut ctx.working);
        swap(&mut self.statement, &mut ctx.statement);
    }
}

/// Evaluates a guard for an earlier row over the present rows of the tables that it reads.
fn holds_now(guard: &Expr, row: &[Value], ctx: &mut ExecCtx<'_>) -> Result<bool> {
    ctx.store.switch_time()?;
    let mut caches = take(&mut ctx.statement_state().present);
    caches.exchange(ctx);
    let visible = holds(guard, row, ctx);
    caches.exchange(ctx);
    ctx.statement_state().present = caches;
    ctx.store.switch_time()?;
    visible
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
            super::violations::check_domains(rules, row, ctx)?;
            let name = name.as_ref().map_or(String::new(), |n| format!(" \"{n}\""));
            let table = &rules.table.name;
            return Err(denied(format!(
                "new row violates row-level security policy{name}{clause} for table \"{table}\""
            )));
        }
    }
    Ok(())
}
