//! The rows of a batch plan, on their way back to the row executor.
//!
//! Threads finish in any order, so the rows are sorted: by the primary keys of the tables in their written
//! order, or by the keys of the groups. The groups of a single table come in the order of their first rows.
//! After window functions, the rows are in the order of the last window.

use std::ops::ControlFlow;

use kernel_base::error::Result;
use kernel_sql_columns::Batch;
use kernel_sql_engine::exec::group::{self, Input, Produce};
use kernel_sql_engine::exec::limit::Limit;
use kernel_sql_engine::exec::query::with_windows;
use kernel_sql_engine::exec::steps::RowSink;
use kernel_sql_engine::exec::truth::truth;
use kernel_sql_engine::exec::{ExecCtx, Frame};
use kernel_sql_engine::plan::{Expr, Grouping, Query, WindowCall};
use kernel_sql_types::Value;

use super::evaluate::places_of;
use super::execute::{Executor, Memory};
use super::explain::describe;
use super::plan::Planner;
use super::sort::sorted;
use super::threads::Surroundings;
use super::top::{TOP_ROWS_MAX, key_values};

pub struct Output<'q> {
    /// Its places are those of the row, from `base` on.
    batch: Batch,
    base: usize,
    width: usize,
    order: Vec<u32>,
    conditions: Vec<&'q Expr>,
    grouping: Option<&'q Grouping>,
    windows: &'q [WindowCall],
}

impl<'q> Output<'q> {
    /// None if the query has no batch plan.
    pub fn compute(
        query: &'q Query,
        frame: &Frame<'_>,
        ctx: &mut ExecCtx<'_>,
    ) -> Result<Option<Self>> {
        let Some(plan) = Planner::new(frame, ctx, false).plan(query) else {
            return Ok(None);
        };
        let limit = Limit::new(query, frame, ctx)?.filter(|_| query.is_top());
        let memory = &Memory::new(ctx.env.budget.spill_bytes());
        let mut executor = Executor { frame, ctx, memory };
        let mut needed = places_of(plan.sort.iter().map(|(key, ..)| key));
        needed.extend(plan.needed.iter().chain(&plan.order));
        let mut keys = plan.sort.clone();
        keys.extend(
            plan.order
                .iter()
                .map(|place| (Expr::Column(*place), false, false)),
        );
        let wanted = limit
            .filter(|_| !plan.sort.is_empty())
            .map(|limit| limit.rows());
        let batch = match wanted {
            Some(count @ 1..=TOP_ROWS_MAX) => {
                executor.collect_first(&plan.root, &needed, &keys, count)?
            }
            _ => executor.collect(&plan.root, &needed, Vec::new())?,
        };
        let values = Surroundings::of(ctx).enter(|ctx| key_values(&keys, &batch, ctx))?;
        let order = sorted(&values, batch.rows, wanted, ctx)?;
        if let Some(actuals) = ctx.statement.as_mut().and_then(|own| own.actuals.as_mut()) {
            actuals.set_batch_plan(query, describe(&plan, true));
        }
        Ok(Some(Self {
            batch: batch.only(&plan.needed),
            base: plan.base,
            width: plan.width,
            order,
            conditions: plan.conditions,
            grouping: plan.grouping,
            windows: plan.windows,
        }))
    }

    pub fn emit(
        self,
        frame: &Frame<'_>,
        ctx: &mut ExecCtx<'_>,
        sink: &mut RowSink<'_>,
    ) -> Result<()> {
        if self.windows.is_empty() {
            return self.rows_or_groups(frame, ctx, sink);
        }
        let rows: &Produce<'_> = &|ctx, add| self.rows_or_groups(frame, ctx, add);
        with_windows(rows, self.windows, frame, ctx, sink)
    }

    fn rows_or_groups(
        &self,
        frame: &Frame<'_>,
        ctx: &mut ExecCtx<'_>,
        sink: &mut RowSink<'_>,
    ) -> Result<()> {
        let Some(grouping) = self.grouping else {
            return self.rows(frame, ctx, sink);
        };
        let input = Input::Rows(&|ctx, add| self.rows(frame, ctx, add));
        group::rows(input, grouping, frame, ctx, &mut |ctx, mut row| {
            Ok(sink(ctx, &mut row)?.is_continue())
        })
    }

    fn rows(&self, frame: &Frame<'_>, ctx: &mut ExecCtx<'_>, sink: &mut RowSink<'_>) -> Result<()> {
        let mut row = Vec::new();
        'rows: for at in &self.order {
            ctx.step()?;
            row.resize(self.width, Value::Null);
            for (place, vector) in &self.batch.columns {
                row[place - self.base] = vector.get(*at as usize);
            }
            for condition in &self.conditions {
                if truth(condition, &frame.with_row(&row), ctx)? != Some(true) {
                    continue 'rows;
                }
            }
            if sink(ctx, &mut row)? == ControlFlow::Break(()) {
                break;
            }
        }
        Ok(())
    }
}
