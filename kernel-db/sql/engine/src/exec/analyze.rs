//! EXPLAIN ANALYZE: runs the statement, discards its rows and reports what each operator did.

use std::time::Instant;

use super::{Done, EXPLAIN, ExecCtx, Frame, query, run_statement};
use crate::Value;
use crate::explain::{Actuals, Explain, Measured, Operator};
use crate::extensions::batches;
use crate::plan::Plan;
use kernel_base::error::Result;

pub(super) fn run(explain: &Explain, ctx: &mut ExecCtx<'_>, params: &[Value]) -> Result<Done> {
    let mut measured = None;
    if explain.options.analyze {
        ctx.statement_state().actuals = Some(Actuals::default());
        // The clock reaches only the report, so the transaction stays deterministic.
        let (started, steps) = (Instant::now(), ctx.env.budget.used());
        match &explain.plan {
            Plan::Query(query) => {
                query::run(query, &Frame::new(params), ctx, &mut |_, _| Ok(true))?
            }
            plan => run_counted(plan, ctx, params, usize::MAX).map(drop)?,
        }
        measured = Some(Measured {
            actuals: ctx.statement_state().actuals.take().unwrap_or_default(),
            time: started.elapsed(),
            steps: ctx.env.budget.used() - steps,
        });
    }
    let mut expected = Actuals::default();
    if let (Plan::Query(query), None) = (&explain.plan, &measured) {
        batches()?.expected_plans(query, &Frame::new(params), ctx, &mut expected);
    }
    let rows = explain.rows(measured.as_ref(), &expected, &|table| {
        ctx.store.may_push_down(table)
    })?;
    Ok(Done::new(EXPLAIN, rows.len() as u64, rows))
}

/// Runs a plan, and counts its rows if the statement is being analysed.
pub(super) fn run_counted(
    plan: &Plan,
    ctx: &mut ExecCtx<'_>,
    params: &[Value],
    rows_max: usize,
) -> Result<Done> {
    let done = run_statement(plan, ctx, params, rows_max)?;
    ctx.count(plan, Operator::Write, 1, done.count);
    Ok(done)
}
