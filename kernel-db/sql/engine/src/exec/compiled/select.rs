//! Compiled queries over at most one source, without grouping or sorting.

use std::ops::ControlFlow;
use std::sync::Arc;

use super::scalar::{Scalar, all_hold};
use super::{Compiler, Rows};
use crate::catalog::Table;
use crate::exec::arena::Pooled;
use crate::exec::{ExecCtx, Frame, capture, limit, row_bytes, scan, source};
use crate::plan::{Access, JoinKind, Query, QueryBody, Source, Step};
use crate::{DataType, Value, codec};
use kernel_base::error::Result;

pub(super) struct Select {
    /// Conditions that read no row.
    filter: Vec<Scalar>,
    conditions: Vec<Scalar>,
    project: Vec<Scalar>,
    locks_rows: bool,
    /// The source, if it records its reads.
    captured: Option<Arc<Table>>,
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
            && query.sort.is_empty()
            && query.late.is_empty()
            && query.sets.is_empty()
            && !query.with_ties
            && query.offset.is_none();
        let conditions = match &steps[..] {
            [] if is_plain => Vec::new(),
            [step] if is_plain => self.conditions(step)?,
            _ => return None,
        };
        // Any other source may run queries.
        self.keeps_state |= steps.iter().any(|step| direct(step).is_none());
        query.limit.iter().for_each(|limit| self.note(limit));
        Some(Select {
            filter: self.scalars(filter),
            conditions,
            project: self.scalars(project.get(..query.columns.len())?),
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

impl Select {
    #[inline]
    pub fn can_run(&self, ctx: &ExecCtx<'_>) -> bool {
        ctx.is_overlay && !(self.locks_rows && ctx.store.may_be_locked())
    }

    pub fn run(
        &self,
        query: &Query,
        frame: &Frame<'_>,
        ctx: &mut ExecCtx<'_>,
        rows_max: usize,
    ) -> Result<Rows> {
        let mut rows = Rows::new("SELECT");
        let limit = limit::count(
            query.limit.as_ref(),
            "LIMIT",
            sqlstate::INVALID_ROW_COUNT_IN_LIMIT_CLAUSE,
            frame,
            ctx,
        )?;
        if limit == Some(0) || !all_hold(&self.filter, frame, ctx)? {
            return Ok(rows);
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
                rows.count += 1;
                // A subquery's rows are no result.
                if frame.outer.is_none() {
                    bytes += row_bytes(&rows.values[before..]);
                    ctx.env.budget.check_result(bytes)?;
                }
            }
            Ok(match rows.count < rows_max {
                true => ControlFlow::Continue(()),
                false => ControlFlow::Break(()),
            })
        };
        let _ = match &query.body {
            QueryBody::Select { steps, .. } if !steps.is_empty() => {
                each_row(&steps[0], frame, ctx, emit)?
            }
            _ => emit(ctx, &[])?,
        };
        Ok(rows)
    }
}

#[inline]
fn each_row(
    step: &Step,
    frame: &Frame<'_>,
    ctx: &mut ExecCtx<'_>,
    mut emit: impl FnMut(&mut ExecCtx<'_>, &[Value]) -> Result<ControlFlow<()>>,
) -> Result<ControlFlow<()>> {
    let mut row = Pooled::new();
    match direct(step) {
        Some((table, access, wanted)) => {
            scan::rows(table, access, frame, ctx, &mut |ctx, stored| {
                row.clear();
                codec::row::decode_wanted(stored, wanted, &mut row)?;
                emit(ctx, &row)
            })
        }
        None => source::rows(step, frame, ctx, &mut |ctx, fill| {
            row.clear();
            fill(&mut row)?;
            emit(ctx, &row)
        }),
    }
}
