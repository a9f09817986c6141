//! The batch executor: joins, groupings, windows and subqueries over columns, for queries that read many rows.
//!
//! The row executor can run every plan, and is the faster one for few rows. So a query that only reads starts
//! there, as a *trial* with a bounded number of steps (`choice.rs`). If the trial runs out, the planner in
//! `plan/` makes a tree of operators of the query's FROM, WHERE, GROUP BY and windows, in an order that
//! statistics choose. `execute.rs` runs that tree. Its rows return to the row executor for the select list,
//! DISTINCT and ORDER BY (`output.rs`).
//!
//! No row leaves before the whole tree has run. If it fails, for lack of memory or on a row that another join
//! order would not have reached, the row executor runs the query. That one spills, or reports the error.
//!
//! [`pushdown`] runs the same operators inside the partitions, for the scans of a row plan and for the
//! partitions of other nodes.

mod accumulator;
mod bounds;
mod choice;
mod evaluate;
mod execute;
mod explain;
mod groups;
mod hash_join;
mod ordered_set;
mod output;
mod patterns;
mod pipeline;
mod plan;
pub mod pushdown;
mod ranks;
mod selection;
mod sort;
mod sources;
mod statistics;
mod threads;
mod top;
mod window;

use std::ops::ControlFlow;

use kernel_base::error::Result;
use kernel_sql_engine::catalog::Table;
use kernel_sql_engine::exec::batches::BatchExtension;
use kernel_sql_engine::exec::query::Sink;
use kernel_sql_engine::exec::source::Consumer;
use kernel_sql_engine::exec::steps::RowSink;
use kernel_sql_engine::exec::{ExecCtx, Frame};
use kernel_sql_engine::explain::Actuals;
use kernel_sql_engine::plan::{Access, Grouping, Query, Step};

/// What `kernel_sql::install` gives the engine.
pub struct BatchExecutor;

impl BatchExtension for BatchExecutor {
    fn input_rows(
        &self,
        query: &Query,
        frame: &Frame<'_>,
        ctx: &mut ExecCtx<'_>,
        sink: &mut RowSink<'_>,
    ) -> Result<bool> {
        choice::input_rows(query, frame, ctx, sink)
    }

    fn table_rows(
        &self,
        path: (&Step, &Access),
        filters: bool,
        frame: &Frame<'_>,
        ctx: &mut ExecCtx<'_>,
        f: &mut Consumer<'_>,
    ) -> Result<Option<ControlFlow<()>>> {
        pushdown::table_rows(path, filters, frame, ctx, f)
    }

    fn top_rows(
        &self,
        query: &Query,
        count: usize,
        frame: &Frame<'_>,
        ctx: &mut ExecCtx<'_>,
        sink: &mut Sink<'_>,
    ) -> Result<bool> {
        pushdown::top_rows(query, count, frame, ctx, sink)
    }

    fn groups(
        &self,
        steps: &[Step],
        grouping: &Grouping,
        frame: &Frame<'_>,
        ctx: &mut ExecCtx<'_>,
        sink: &mut Sink<'_>,
    ) -> Result<bool> {
        pushdown::groups(steps, grouping, frame, ctx, sink)
    }

    fn rows_guess(&self, table: &Table, ctx: &mut ExecCtx<'_>) -> Option<u64> {
        let has_replica = choice::replicas(ctx).iter().any(Option::is_some);
        has_replica.then(|| choice::size(table, ctx).0)
    }

    fn refresh_statistics(&self, table: &Table, ctx: &mut ExecCtx<'_>) -> Result<()> {
        statistics::refresh(table, ctx)
    }

    fn expected_plans(
        &self,
        query: &Query,
        frame: &Frame<'_>,
        ctx: &mut ExecCtx<'_>,
        plans: &mut Actuals,
    ) {
        explain::expected_plans(query, frame, ctx, plans);
    }

    fn pushed_down(&self, query: &Query, allows: &dyn Fn(u32) -> bool) -> Vec<Option<String>> {
        pushdown::describe(query, allows)
    }
}
