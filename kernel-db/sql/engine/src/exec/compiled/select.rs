//! Compiled queries over at most one source, without grouping. They sort only under a LIMIT.

use std::ops::ControlFlow;
use std::sync::Arc;

use super::scalar::{Scalar, all_hold};
use super::{Compiler, Rows, top};
use crate::catalog::Table;
use crate::exec::arena::Pooled;
use crate::exec::eval::inlined_rows;
use crate::exec::heads::{self, Fields};
use crate::exec::{ExecCtx, Frame, capture, limit, query, row_bytes, rows_call, scan, source};
use crate::plan::{Access, Expr, JoinKind, Query, QueryBody, RowsCall, RowsFunction, Source, Step};
use crate::{DataType, Value, codec};
use kernel_base::error::Result;

pub(super) struct Select {
    /// Conditions that read no row.
    filter: Vec<Scalar>,
    conditions: Vec<Scalar>,
    project: Vec<Scalar>,
    locks_rows: bool,
    fields: Fields,
    /// The source, if it records its reads.
    captured: Option<Arc<Table>>,
    /// It returns the rows of a stored function as they are.
    is_wrapper: bool,
    /// The arguments of that function are the statement's parameters, in their order.
    passes_params: bool,
    /// Its rows go into an INSERT, so `result_bytes_max` does not bound them.
    pub is_inserted: bool,
}

impl Compiler {
    pub(super) fn select(&mut self, query: &Query) -> Option<Select> {
        let QueryBody::Select {
            steps,
            filter,
            grouping: None,
            windows,
            project,
            ..
        } = &query.body
        else {
            return None;
        };
        let is_plain = windows.is_empty()
            && !query.distinct
            && query.distinct_on.is_empty()
            && (query.sort.is_empty() || query.limit.as_ref().is_some_and(Expr::is_pure))
            && query.late.is_empty()
            && query.sets.is_empty()
            && !query.with_ties
            && query.offset.is_none();
        let conditions = match &steps[..] {
            [] if is_plain => Vec::new(),
            [step] if is_plain => self.conditions(step)?,
            _ => return None,
        };
        // Any other source may run queries. A stored function's queries have a separate state.
        let runs_queries = |step| direct(step).is_none() && only_call(step).is_none();
        self.keeps_state |= steps.iter().any(runs_queries);
        // So may the general executor, which sorts under a large limit.
        self.keeps_state |= !query.sort.is_empty();
        query.limit.iter().for_each(|limit| self.note(limit));
        let project = if query.sort.is_empty() {
            project.get(..query.columns.len())?
        } else {
            project
        };
        let is_unchanged =
            |(place, own): (usize, &Expr)| matches!(own, Expr::Column(c) if *c == place);
        let is_wrapper = steps
            .first()
            .and_then(only_call)
            .is_some_and(|call| call.width() == project.len())
            && project.iter().enumerate().all(is_unchanged)
            && conditions.is_empty()
            && query.limit.is_none();
        Some(Select {
            filter: self.scalars(filter),
            conditions,
            project: self.scalars(project),
            is_wrapper,
            passes_params: steps.first().and_then(only_call).is_some_and(passes_params),
            is_inserted: false,
            fields: steps.first().and_then(heads::fields_of),
            locks_rows: !query.locks.is_empty(),
            captured: steps.first().and_then(Step::captured_table).cloned(),
        })
    }

    /// The conditions of a statement's only step. None if the step does more than read its source.
    pub(super) fn conditions(&mut self, step: &Step) -> Option<Vec<Scalar>> {
        if step.kind != JoinKind::Inner || step.offset > 0 || step.hash.is_some() || step.keep {
            return None;
        }
        step.expressions(&mut |expr| self.note(expr));
        Some(self.scalars(step.on.iter().chain(&step.after)))
    }
}

/// The table, the access path and the wanted columns of an unguarded step that walks its path once.
pub(super) fn direct(step: &Step) -> Option<(&Table, &Access, &[Option<DataType>])> {
    match &step.source {
        Source::Table {
            table,
            access,
            wanted,
            guard: None,
            ..
        } if step.each.is_none() => Some((table, access, wanted)),
        _ => None,
    }
}

/// The call of a step that reads the rows of one stored function.
fn only_call(step: &Step) -> Option<&RowsCall> {
    match &step.source {
        Source::Functions {
            calls,
            ordinality: false,
        } => match &calls[..] {
            [call] if matches!(call.function, RowsFunction::Expression) && !call.as_record => {
                Some(call)
            }
            _ => None,
        },
        _ => None,
    }
}

fn passes_params(call: &RowsCall) -> bool {
    let is_param = |(place, arg): (usize, &Expr)| matches!(arg, Expr::Param(n) if *n == place);
    matches!(&call.args[..], [Expr::Routine(routine)]
        if routine.args.iter().enumerate().all(is_param)
            && routine.def.returns.columns.len() == call.columns.len())
}

/// Runs a query in the general executor, up to `rows_max` rows.
pub(super) fn general_rows(
    query: &Query,
    is_result: bool,
    rows_max: usize,
    frame: &Frame<'_>,
    ctx: &mut ExecCtx<'_>,
) -> Result<Rows> {
    let (mut rows, mut bytes) = (Rows::none(), 0);
    query::run(query, frame, ctx, &mut |ctx, row| {
        if is_result {
            bytes += row_bytes(&row);
            ctx.env.budget.check_result(bytes)?;
        }
        rows.add(row);
        Ok(rows.len() < rows_max)
    })?;
    Ok(rows)
}

impl Select {
    #[inline]
    pub fn can_run(&self, ctx: &ExecCtx<'_>) -> bool {
        ctx.is_overlay
            && (!self.locks_rows || ctx.may_skip_row_locks() && ctx.snapshots.view.is_none())
    }

    pub fn run(
        &self,
        query: &Query,
        frame: &Frame<'_>,
        ctx: &mut ExecCtx<'_>,
        rows_max: usize,
    ) -> Result<Rows> {
        let mut rows = Rows::none();
        let negative = sqlstate::INVALID_ROW_COUNT_IN_LIMIT_CLAUSE;
        let limit = limit::count(query.limit.as_ref(), "LIMIT", negative, frame, ctx)?;
        // A subquery's rows are no result.
        let is_result = frame.outer.is_none() && !self.is_inserted;
        let sorts = !query.sort.is_empty();
        if sorts && limit.is_none_or(|limit| limit > top::ROWS_MAX) {
            return general_rows(query, is_result, rows_max, frame, ctx);
        }
        if limit == Some(0) || !all_hold(&self.filter, frame, ctx)? {
            return Ok(rows);
        }
        let step = match &query.body {
            QueryBody::Select { steps, .. } => steps.first(),
            _ => None,
        };
        if self.is_wrapper
            && rows_max == usize::MAX
            && let Some(call) = step.and_then(only_call)
        {
            let inlined = match &call.args[..] {
                [Expr::Routine(call)] if self.passes_params => inlined_rows(call, frame, ctx),
                _ => None,
            };
            let mut rows =
                inlined.unwrap_or_else(|| rows_call::expression_rows(call, frame, ctx))?;
            rows.verb = "SELECT";
            rows.count = rows.len as u64;
            ctx.steps(rows.count)?;
            return checked(rows, is_result, ctx);
        }
        if step.is_none() && !sorts {
            rows.push(&self.project, &frame.with_row(&[]), ctx)?;
            rows.count = 1;
            return checked(rows, is_result, ctx);
        }
        let rows_max = limit.unwrap_or(u64::MAX).min(rows_max as u64);
        let mut bytes = 0;
        let mut emit = |ctx: &mut ExecCtx<'_>, row: &[Value]| {
            let frame = frame.with_row(row);
            if all_hold(&self.conditions, &frame, ctx)? {
                if let Some(table) = &self.captured {
                    capture::read(table, row, false, ctx)?;
                }
                let before = rows.values.len();
                rows.push(&self.project, &frame, ctx)?;
                if sorts {
                    rows.sort_last(&query.sort, rows_max as usize);
                } else if is_result {
                    bytes += row_bytes(&rows.values[before..]);
                    ctx.env.budget.check_result(bytes)?;
                }
            }
            Ok(if sorts || (rows.len as u64) < rows_max {
                ControlFlow::Continue(())
            } else {
                ControlFlow::Break(())
            })
        };
        let _ = match step {
            Some(step) => each_row(
                step,
                self.fields,
                !sorts && rows_max < usize::MAX as u64,
                frame,
                ctx,
                emit,
            )?,
            None => emit(ctx, &[])?,
        };
        rows.count = rows.len as u64;
        if sorts {
            rows.narrow(query.columns.len());
        }
        checked(rows, sorts && is_result, ctx)
    }
}

/// 54000 if the rows are a result, and too large for one.
#[inline(always)]
fn checked(rows: Rows, is_result: bool, ctx: &ExecCtx<'_>) -> Result<Rows> {
    if is_result {
        ctx.env.budget.check_result(row_bytes(rows.values()))?;
    }
    Ok(rows)
}

#[inline]
fn each_row(
    step: &Step,
    fields: Fields,
    may_stop: bool,
    frame: &Frame<'_>,
    ctx: &mut ExecCtx<'_>,
    mut emit: impl FnMut(&mut ExecCtx<'_>, &[Value]) -> Result<ControlFlow<()>>,
) -> Result<ControlFlow<()>> {
    if let Source::Functions { calls, ordinality } = &step.source {
        return rows_call::rows(calls, *ordinality, frame, ctx, &mut emit);
    }
    let mut row = Pooled::new();
    match direct(step) {
        Some((table, access, wanted)) => {
            scan::rows((table, fields), access, frame, ctx, &mut |ctx, stored| {
                row.clear();
                codec::row::decode_wanted(stored, wanted, &mut row)?;
                emit(ctx, &row)
            })
        }
        None => {
            let outer = std::mem::replace(&mut ctx.batch.may_stop, may_stop);
            let flow = source::rows(step, frame, ctx, &mut |ctx, fill| {
                row.clear();
                fill(&mut row)?;
                emit(ctx, &row)
            });
            ctx.batch.may_stop = outer;
            flow
        }
    }
}
