//! Which executor runs a query.
//!
//! A trial in the row executor may take about as long as the batch plan would. The query therefore takes at
//! most a small multiple of the time of the better one, whatever the statistics say.

use std::ops::ControlFlow;
use std::sync::Arc;

use kernel_base::error::{Class, Error, Result};
use kernel_base::pushdown::Replica;
use kernel_base::transaction::Property;
use kernel_sql_engine::catalog::Table;
use kernel_sql_engine::exec::kept::Kept;
use kernel_sql_engine::exec::steps::RowSink;
use kernel_sql_engine::exec::{ExecCtx, Frame, query};
use kernel_sql_engine::plan::{Access, Expr, Query, QueryBody, Source, Step};
use kernel_sql_types::Value;

use super::output::Output;
use crate::pushdown;

/// The steps of the first trial, which looks at no table's size.
pub const FIRST_TRIAL_STEPS: u64 = 2048;
/// The rows that a batch plan reads in the time of one step: from the column cache, and from the store.
const CACHED_ROWS_PER_STEP: u64 = 256;
const STORED_ROWS_PER_STEP: u64 = 16;
/// A round trip to another node takes about as long as this many steps.
const REMOTE_LOOKUP_STEPS: u32 = 32;
/// Of a table that is not cached.
const ROW_BYTES_GUESS: u64 = 100;
/// Of a table without a replica on this node.
const REMOTE_ROWS_GUESS: u64 = 100_000;

/// Passes the rows of the query's FROM, or of its groups, to `sink`, with the results of the window
/// functions. Returns false, before any row, if the row executor must do that.
pub fn input_rows(
    query: &Query,
    frame: &Frame<'_>,
    ctx: &mut ExecCtx<'_>,
    sink: &mut RowSink<'_>,
) -> Result<bool> {
    let is_forced = ctx.forces_batches();
    // A subquery may run for each row, and is examined once.
    let (address, is_inner) = (std::ptr::from_ref(query).addr(), frame.outer.is_some());
    if is_inner && ctx.statement_state().by_rows.contains(&address) {
        return Ok(false);
    }
    let is_done = match tables_of(query, frame.params, is_forced, ctx) {
        Some(tables) if is_forced || ctx.batch.expects_many => {
            run_batches(query, &tables, frame, ctx, sink)?
        }
        Some(tables) => choose(query, &tables, frame, ctx, sink)?,
        None => false,
    };
    if is_inner && !is_done {
        ctx.statement_state().by_rows.insert(address);
    }
    Ok(is_done)
}

/// The stored tables of a query that a batch plan may run, and that may run twice.
pub fn tables_of(
    query: &Query,
    params: &[Value],
    is_forced: bool,
    ctx: &mut ExecCtx<'_>,
) -> Option<Vec<Arc<Table>>> {
    let QueryBody::Select {
        steps,
        grouping,
        windows,
        ..
    } = &query.body
    else {
        return None;
    };
    let has_subquery = |step: &Step| {
        let mut found = false;
        step.expressions(&mut |e| found |= e.has_subquery());
        found
    };
    let gains = match (&steps[..], grouping) {
        ([], _) => false,
        (
            [
                Step {
                    source: Source::Table { access, .. },
                    ..
                },
            ],
            _,
        ) if access.has_search() && !is_forced => false,
        (_, Some(grouping)) => !grouping.first_rows,
        ([step], None) if windows.is_empty() => match &step.source {
            // The row plan computes all columns of a view or a subquery before it checks a condition,
            // or takes the first rows of a sort.
            Source::Query(inner) if drops_rows(query, step) && keeps_all_rows(inner) => true,
            Source::Table {
                access: Access::Range(range),
                ..
            } if !query.sort.is_empty()
                // A pushed scan selects the first rows of a sort in the partitions.
                && (range.index.is_some() || step.on.is_some() && !query.is_top()) =>
            {
                true
            }
            _ => {
                is_forced
                    || query.distinct
                    || has_subquery(step)
                    || listed_keys(step, params) > FIRST_TRIAL_STEPS
            }
        },
        _ => true,
    };
    let (mut tables, mut suits) = (Vec::new(), gains);
    if gains {
        query.outside(1, &mut |_, _| suits = false);
    }
    if suits {
        query.walk(&mut |query| suits &= add_tables(query, &mut tables));
    }
    let may_scan = |table: &Arc<Table>| is_forced || ctx.store.has(Property::MayPushDown(table.id));
    if !suits || tables.is_empty() || !tables.iter().all(may_scan) {
        return None;
    }
    // The partitions of other nodes send fewer bytes if they aggregate their rows themselves.
    let is_partial = grouping.iter().any(|g| pushdown::is_aggregated(steps, g));
    let is_remote = is_partial && replicas(ctx).iter().any(Option::is_none);
    (!is_remote).then_some(tables)
}

/// The keys of an `IN` list or an array that the step looks up. Each costs time, also without a row.
pub fn listed_keys(step: &Step, params: &[Value]) -> u64 {
    step.each
        .as_ref()
        .and_then(|each| each.known_len(params))
        .unwrap_or(0) as u64
}

/// True if the query has a condition on its only step, or takes the first rows of a sort.
fn drops_rows(query: &Query, step: &Step) -> bool {
    step.on.is_some() || query.is_top() && !query.sort.is_empty()
}

/// True if the query neither groups nor limits the rows of its FROM. Otherwise its own plan is better,
/// because the partitions may do a part of that work.
fn keeps_all_rows(query: &Query) -> bool {
    let is_ungrouped = matches!(query.body, QueryBody::Select { grouping: None, .. });
    is_ungrouped && query.limit.is_none() && query.sort.is_empty() && !query.distinct
}

/// Returns false if the query has effects, or reads the rows of a recursive query's last round.
fn add_tables(query: &Query, tables: &mut Vec<Arc<Table>>) -> bool {
    let mut is_pure = query.locks.is_empty();
    query.expressions(&mut |e| is_pure &= !Expr::is_volatile(e));
    if let QueryBody::Select { steps, .. } = &query.body {
        for step in steps {
            is_pure &= step.captured_table().is_none();
            match &step.source {
                Source::Table { table, .. } => tables.push(Arc::clone(table)),
                Source::Working { recursive, .. } => is_pure &= !recursive,
                _ => {}
            }
        }
    }
    is_pure
}

pub fn replicas(ctx: &mut ExecCtx<'_>) -> Vec<Option<Arc<dyn Replica>>> {
    let all = ctx.store.pushdown().map(|own| own.replicas(None));
    all.into_iter().flatten().map(|(_, own)| own).collect()
}

/// The table that the row plan reads completely, before anything else.
fn first_scan(query: &Query) -> Option<&Table> {
    let QueryBody::Select { steps, .. } = &query.body else {
        return None;
    };
    let first = steps.first().filter(|first| first.each.is_none())?;
    match &first.source {
        Source::Table { table, access, .. } => {
            let mut is_whole = matches!(access, Access::Range(_));
            access.expressions(&mut |_| is_whole = false);
            is_whole.then_some(table)
        }
        Source::Query(inner) if inner.limit.is_none() => first_scan(inner),
        _ => None,
    }
}

/// A guess of a table's rows that reads hardly any, and the steps in which a batch plan reads them.
pub fn size(table: &Table, ctx: &mut ExecCtx<'_>) -> (u64, u64) {
    let all = replicas(ctx);
    let here = || all.iter().flatten();
    let scaled = |rows: u64| (rows * all.len() as u64).checked_div(here().count() as u64);
    let cached: u64 = here().map(|own| own.cached_rows(table.id)).sum();
    if cached > FIRST_TRIAL_STEPS {
        let rows = scaled(cached).unwrap_or(cached);
        let steps = cached / CACHED_ROWS_PER_STEP + (rows - cached) / STORED_ROWS_PER_STEP;
        return (rows, steps);
    }
    let bytes: u64 = here().map(|own| own.stored_bytes(table.id)).sum();
    let rows = scaled(bytes / ROW_BYTES_GUESS).unwrap_or(REMOTE_ROWS_GUESS);
    (rows, rows / STORED_ROWS_PER_STEP)
}

fn choose(
    query: &Query,
    tables: &[Arc<Table>],
    frame: &Frame<'_>,
    ctx: &mut ExecCtx<'_>,
    sink: &mut RowSink<'_>,
) -> Result<bool> {
    let (first, here) = (first_scan(query), replicas(ctx));
    let cached = |table: &Table| -> u64 {
        let rows = here.iter().flatten().map(|own| own.cached_rows(table.id));
        rows.sum()
    };
    let mut rows = None;
    if first.map_or(0, cached) <= FIRST_TRIAL_STEPS {
        let has_all = here.iter().all(Option::is_some);
        rows = trial(query, (FIRST_TRIAL_STEPS, has_all), frame, ctx)?;
    }
    if rows.is_none() {
        let steps: u64 = tables.iter().map(|table| size(table, ctx).1).sum();
        if steps > 2 * FIRST_TRIAL_STEPS && first.is_none_or(|table| size(table, ctx).0 < steps) {
            let has_some = here.iter().any(Option::is_some);
            rows = trial(query, (steps, has_some), frame, ctx)?;
        }
    }
    let Some(rows) = rows else {
        return run_batches(query, tables, frame, ctx, sink);
    };
    for mut row in rows {
        if sink(ctx, &mut row)?.is_break() {
            break;
        }
    }
    Ok(true)
}

/// The result of an attempt, or None if another plan should run. That one then has the same limit on rows.
fn attempt<'c, T>(
    ctx: &mut ExecCtx<'c>,
    run: impl FnOnce(&mut ExecCtx<'c>) -> Result<Option<T>>,
) -> Result<Option<T>> {
    let quota = ctx.store.pushdown().map(|own| own.quota());
    let used = quota.as_ref().map_or(0, |quota| quota.used());
    let actuals = ctx.statement.as_ref().and_then(|own| own.actuals.clone());
    match run(ctx) {
        Ok(Some(result)) => return Ok(Some(result)),
        Err(error) if error.class() == Class::Retry => return Err(error),
        Err(error) if error.sqlstate() == sqlstate::QUERY_CANCELED => return Err(error),
        _ => {}
    }
    quota.iter().for_each(|quota| quota.return_to(used));
    if actuals.is_some() {
        ctx.statement_state().actuals = actuals;
    }
    Ok(None)
}

/// The rows of the row plan, if it ends within `steps`. Its lookups on other nodes count only if
/// this node `knows_sizes` of the tables. Otherwise their scans might cost far more.
fn trial(
    query: &Query,
    (steps, knows_sizes): (u64, bool),
    frame: &Frame<'_>,
    ctx: &mut ExecCtx<'_>,
) -> Result<Option<Vec<Vec<Value>>>> {
    attempt(ctx, |ctx| {
        let (mut rows, mut kept) = (Vec::new(), Kept::new("a trial"));
        ctx.begin_trial(steps, u32::from(knows_sizes) * REMOTE_LOOKUP_STEPS);
        let ran = query::input_by_rows(query, frame, ctx, &mut |ctx, row| {
            if !kept.fits(ctx, row) {
                return Err(Error::limit_exceeded(
                    "the rows of a trial do not fit into memory",
                ));
            }
            kept.add(ctx, row)?;
            rows.push(row.clone());
            Ok(ControlFlow::Continue(()))
        });
        ctx.batch.trial = None;
        ran.map(|()| Some(rows))
    })
}

fn run_batches(
    query: &Query,
    tables: &[Arc<Table>],
    frame: &Frame<'_>,
    ctx: &mut ExecCtx<'_>,
    sink: &mut RowSink<'_>,
) -> Result<bool> {
    if replicas(ctx).iter().any(Option::is_none) {
        let rows = tables.iter().map(|table| size(table, ctx).0).sum();
        ctx.store
            .pushdown()
            .into_iter()
            .for_each(|own| own.await_replicas(rows));
    }
    match attempt(ctx, |ctx| Output::compute(query, frame, ctx))? {
        Some(output) => output.emit(frame, ctx, sink).map(|()| true),
        None => Ok(false),
    }
}
