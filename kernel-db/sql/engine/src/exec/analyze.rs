//! EXPLAIN ANALYZE: runs the statement, discards its rows and reports what each operator did.

use std::sync::Arc;
use std::time::Instant;

use super::{Done, EXPLAIN, ExecCtx, Frame, query, run_statement};
use crate::Value;
use crate::catalog::Privileges;
use crate::explain::{Actuals, Explain, Measured, Operator, Refresh};
use crate::extensions::batches;
use crate::plan::{Plan, QueryBody, Source};
use kernel_base::error::Result;
use kernel_base::transaction::Property;

pub(super) fn run(explain: &Explain, ctx: &mut ExecCtx<'_>, params: &[Value]) -> Result<Done> {
    refresh_statistics(explain, ctx)?;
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
        ctx.store.has(Property::MayPushDown(table))
    })?;
    Ok(Done::new(EXPLAIN, rows.len() as u64, rows))
}

fn refresh_statistics(explain: &Explain, ctx: &mut ExecCtx<'_>) -> Result<()> {
    let mut tables = Vec::new();
    match (explain.options.statistics, &explain.plan) {
        (Refresh::Own, Plan::Query(query)) => query.walk(&mut |query| {
            if let QueryBody::Select { steps, .. } = &query.body {
                tables.extend(steps.iter().filter_map(|step| match &step.source {
                    Source::Table { table, .. } => Some(Arc::clone(table)),
                    _ => None,
                }));
            }
        }),
        (Refresh::All, _) => {
            let (catalog, role) = (ctx.acting_catalog(), ctx.role());
            let stored = catalog
                .tables()
                .filter(|own| !own.is_view && !own.is_system);
            let readable =
                stored.filter(|own| catalog.allows(role, own.secured(), Privileges::SELECT));
            tables.extend(readable.cloned());
        }
        _ => {}
    }
    tables
        .iter()
        .try_for_each(|table| batches()?.refresh_statistics(table, ctx))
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
