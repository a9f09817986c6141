//! UPDATE and DELETE of the first rows of a key range, in one scan.
//!
//! SQL has no `DELETE ... LIMIT`, so a consumer of a queue names its rows by a subquery on the same
//! table. Run as written, the subquery scans the rows, and the statement then looks them up again.
//! Two such forms are compiled to the subquery's scan alone:
//!
//! ```sql
//! DELETE FROM q WHERE k = $1 AND id IN (SELECT id FROM q WHERE k = $1 ORDER BY id LIMIT $2)
//! DELETE FROM q WHERE k = $1 AND id < (SELECT id FROM q WHERE k = $1 ORDER BY id LIMIT 1) + $2
//! ```
//!
//! The subquery must walk the primary key upwards.

use std::ops::ControlFlow;

use bytes::Bytes;

use super::scalar::Scalar;
use super::select::direct;
use crate::catalog::Table;
use crate::exec::arena::Pooled;
use crate::exec::{ExecCtx, Frame, cost, heads, scan};
use crate::plan::{
    Access, Each, Expr, JoinKind, KeyPart, Query, QueryBody, RangeAccess, Source, Step,
    SubqueryKind,
};
use crate::{DataType, codec};
use kernel_base::error::Result;
use kernel_base::transaction::Scan;

pub(super) type Visit<'v> = dyn FnMut(&mut ExecCtx<'_>, &Bytes) -> Result<ControlFlow<()>> + 'v;

/// A subquery that returns columns of the first rows of a range of the primary key.
pub(super) struct FirstRows<'q> {
    pub step: &'q Step,
    pub range: &'q RangeAccess,
    project: &'q [Expr],
    pub limit: &'q Expr,
    pub locks_rows: bool,
}

impl<'q> FirstRows<'q> {
    /// None unless `expr` is such a subquery on `table`.
    fn of(expr: &'q Expr, table: &Table) -> Option<Self> {
        let Expr::Subquery {
            kind: SubqueryKind::Rows | SubqueryKind::Scalar,
            query,
            once: true,
        } = expr
        else {
            return None;
        };
        let QueryBody::Select {
            steps,
            filter: None,
            grouping: None,
            windows,
            project,
            ..
        } = &query.body
        else {
            return None;
        };
        let [step] = &steps[..] else { return None };
        let (scanned, Access::Range(range), _) = direct(step)? else {
            return None;
        };
        let mut is_plain = scanned.id == table.id && windows.is_empty() && only_limits(query);
        step.expressions(&mut |e| is_plain &= !e.has_subquery() && !e.is_volatile());
        is_plain &= step.kind == JoinKind::Inner && step.offset == 0 && step.hash.is_none();
        is_plain &= range.index.is_none() && range.search.is_none() && !range.reverse;
        is_plain.then_some(Self {
            step,
            range,
            project: project.get(..query.columns.len())?,
            limit: query.limit.as_ref().filter(|limit| limit.is_pure())?,
            locks_rows: !query.locks.is_empty(),
        })
    }

    fn is_single(&self) -> bool {
        matches!(self.limit, Expr::Const(limit) if limit.as_int() == Some(1))
    }

    /// The subquery of `key IN (...)` or `key = (...)`, if `step` reads exactly the rows that it finds.
    pub fn named_by(step: &'q Step) -> Option<Self> {
        let (table, Access::Point { key }) = unguarded(step)? else {
            return None;
        };
        let (first, single) = match &step.each {
            Some(Each::Rows(rows)) => (Self::of(rows, table)?, None),
            Some(_) => return None,
            None => {
                let last = &key.last()?.expr;
                (Self::of(last, table).filter(Self::is_single)?, Some(last))
            }
        };
        let is_same = |(place, part): (usize, &KeyPart)| {
            let projected = match &part.expr {
                Expr::Column(column) if single.is_none() => first.project.get(*column),
                expr if single == Some(expr) && first.project.len() == 1 => first.project.first(),
                _ => return first.range.equal.get(place) == Some(part),
            };
            !part.desc && projected == Some(&Expr::Column(table.primary_key[place]))
        };
        key.iter().enumerate().all(is_same).then_some(first)
    }
}

/// True if the query does nothing to the rows of its scan but limit their number.
fn only_limits(query: &Query) -> bool {
    !query.distinct
        && query.distinct_on.is_empty()
        && query.sort.is_empty()
        && query.late.is_empty()
        && query.sets.is_empty()
        && !query.with_ties
        && query.offset.is_none()
        && query.shared.is_none()
}

/// None if a policy guards the table, or provenance records each of its reads.
fn unguarded(step: &Step) -> Option<(&Table, &Access)> {
    match &step.source {
        Source::Table {
            table,
            access,
            guard: None,
            ..
        } if step.captured_table().is_none() => Some((table, access)),
        _ => None,
    }
}

/// A range whose upper bound is computed from the key of its first row.
pub(super) struct Window {
    /// The range without the bound.
    whole: RangeAccess,
    /// These two see that column of the first row in place of the subquery.
    bounded: Access,
    bound: Scalar,
    is_inclusive: bool,
    /// The column that is bounded, and its type.
    column: usize,
    data_type: DataType,
}

impl Window {
    pub fn of(step: &Step) -> Option<Self> {
        let (table, Access::Range(range)) = unguarded(step)? else {
            return None;
        };
        let mut upper = range.upper.clone()?;
        let whole = RangeAccess {
            upper: None,
            ..range.clone()
        };
        let column = *table.primary_key.get(range.equal.len())?;
        let is_first_key = |expr: &Expr| {
            FirstRows::of(expr, table).is_some_and(|first| {
                let is_whole = first.range.equal == whole.equal
                    && first.range.lower.is_none()
                    && first.range.upper.is_none()
                    && first.step.on.is_none()
                    && first.step.after.is_none();
                is_whole
                    && first.is_single()
                    && !first.locks_rows
                    && first.project == [Expr::Column(column)]
            })
        };
        let is_plain = step.each.is_none()
            && heads::fields_of(step).is_none()
            && range.index.is_none()
            && range.lower.is_none()
            && range.search.is_none()
            && !range.reverse
            && !upper.part.desc
            && upper.part.to.is_int();
        if !is_plain || !upper.part.expr.has_subquery() {
            return None;
        }
        replace(&mut upper.part.expr, &is_first_key);
        if upper.part.expr.has_subquery() || upper.part.expr.is_volatile() {
            return None;
        }
        Some(Self {
            data_type: upper.part.to,
            bound: Scalar::compile(&upper.part.expr),
            is_inclusive: upper.inclusive,
            bounded: Access::Range(RangeAccess {
                upper: Some(upper),
                ..range.clone()
            }),
            whole,
            column,
        })
    }

    pub fn expressions(&self, f: &mut dyn FnMut(&Expr)) {
        self.bounded.expressions(f);
    }

    /// A consumer that keeps up finds one row. With more, it reads the bounded range too.
    pub fn rows(
        &self,
        table: &Table,
        frame: &Frame<'_>,
        ctx: &mut ExecCtx<'_>,
        visit: &mut Visit<'_>,
    ) -> Result<ControlFlow<()>> {
        let mut found = Pooled::new();
        if let Some((from, to, slot)) = scan::bounds(table, &self.whole, frame, ctx)? {
            let scan = Scan {
                from: &from,
                to: &to,
                reverse: false,
                limit: 2,
                slot,
            };
            ctx.read_range(scan, &mut found)?;
        }
        let Some((_, stored)) = found.first() else {
            return Ok(ControlFlow::Continue(()));
        };
        ctx.steps(1 + cost::of_row(stored.len()))?;
        let stored = table.arranged(stored)?;
        let mut rest = &stored[..];
        for _ in 0..self.column {
            codec::row::skip_field(&mut rest)?;
        }
        let first = [codec::row::decode_column(
            &stored,
            &mut rest,
            self.data_type,
        )?];
        let frame = &frame.with_row(&first);
        if found.len() > 1 {
            return scan::rows((table, None), &self.bounded, frame, ctx, visit);
        }
        match (first[0].as_int(), self.bound.value(frame, ctx)?.as_int()) {
            (Some(key), Some(end)) if key < end || key == end && self.is_inclusive => {
                visit(ctx, &stored)
            }
            _ => Ok(ControlFlow::Continue(())),
        }
    }
}

/// Puts column 0 in the place of each subquery that `is_chosen`.
fn replace(expr: &mut Expr, is_chosen: &dyn Fn(&Expr) -> bool) {
    if is_chosen(expr) {
        *expr = Expr::Column(0);
    } else {
        expr.children_mut(&mut |child| replace(child, is_chosen));
    }
}
