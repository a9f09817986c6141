//! Queries: rows of FROM or of its groups, projection, DISTINCT, ORDER BY, LIMIT.

mod set_operation;

use std::cmp::Ordering;
use std::ops::ControlFlow;

use super::eval::{eval, eval_all};
use super::group::Produce;
use super::limit::Limit;
use super::spill::{Distinct, OrderBy, Windows};
use super::truth::truth;
use super::{ExecCtx, Frame, group, recursive, row_locks, steps};
use crate::Value;
use crate::compare::compare;
use crate::explain::Operator;
use crate::extensions::batches;
use crate::plan::{Query, QueryBody, SortKey, WindowCall};
use kernel_base::error::{Error, Result};

/// Free stack for one level of subqueries, with its joins and expressions.
const LEVEL_STACK_BYTES: usize = 512 << 10;

/// Receives each result row; false stops the query.
pub type Sink<'s> = dyn FnMut(&mut ExecCtx<'_>, Vec<Value>) -> Result<bool> + 's;

/// Runs a query. `frame` brings parameters and the outer row; its own row is empty.
pub fn run(
    query: &Query,
    frame: &Frame<'_>,
    ctx: &mut ExecCtx<'_>,
    sink: &mut Sink<'_>,
) -> Result<()> {
    // Whoever asks from within a query that locks its rows only reads.
    let outer = ctx.store.will_lock(None);
    ctx.count(query, Operator::Output, 1, 0);
    let may_stop = ctx.batch.may_stop;
    ctx.batch.may_stop = query.may_stop(may_stop);
    let result = match frame.outer {
        None => run_own(query, may_stop, frame, ctx, sink),
        Some(_) => stacker::maybe_grow(LEVEL_STACK_BYTES, 4 * LEVEL_STACK_BYTES, || {
            run_own(query, may_stop, frame, ctx, sink)
        }),
    };
    ctx.batch.may_stop = may_stop;
    ctx.store.will_lock(outer);
    result
}

/// `is_stopped`: the reader may want only the first rows.
fn run_own(
    query: &Query,
    is_stopped: bool,
    frame: &Frame<'_>,
    ctx: &mut ExecCtx<'_>,
    sink: &mut Sink<'_>,
) -> Result<()> {
    let Some(mut limit) = Limit::new(query, frame, ctx)? else {
        return Ok(());
    };
    let wanted = query.is_top().then(|| limit.rows());
    ctx.batch.rows_wanted = match query.limit {
        _ if !query.may_stop(false) => 0,
        Some(_) => limit.rows(),
        // EXISTS.
        None => 1,
    };
    let mut emit = |ctx: &mut ExecCtx<'_>, row: Vec<Value>| limit.pass(row, ctx, sink);
    if !query.locks.is_empty() {
        ctx.require_present("lock rows")?;
        if row_locks::are_needed(query, ctx) {
            return row_locks::body(query, is_stopped, frame, ctx, &mut emit);
        }
    }
    let mut finish = |ctx: &mut ExecCtx<'_>, row: Vec<Value>| {
        if !query.distinct_on.is_empty() {
            ctx.count(query, Operator::Unique, 0, 1);
        }
        match query.late.is_empty() {
            true => emit(ctx, row),
            false => complete(query, row, frame, ctx, &mut emit),
        }
    };
    let places = &query.distinct_on;
    let mut firsts = (!places.is_empty()).then(|| Box::new(Distinct::new("DISTINCT ON", places)));
    let mut last = |ctx: &mut ExecCtx<'_>, row: Vec<Value>| {
        ctx.count(query, Operator::Sort, 0, 1);
        match &mut firsts {
            Some(firsts) => firsts.push(row, ctx, &mut finish),
            None => finish(ctx, row),
        }
    };
    if query.sort.is_empty() {
        distinct_rows(query, None, frame, ctx, &mut last)?;
    } else {
        let mut sort = OrderBy::new(&query.sort, wanted);
        distinct_rows(query, wanted, frame, ctx, &mut |ctx, row| {
            sort.push(row, ctx).map(|()| true)
        })?;
        sort.finish(ctx, &mut last)?;
    }
    firsts.map_or(Ok(()), |firsts| firsts.finish(ctx, &mut finish))
}

/// Projected rows, without duplicates if the query has DISTINCT. With `top`, the rows that are not
/// among the first so many of the sort may be missing.
#[inline]
fn distinct_rows(
    query: &Query,
    top: Option<usize>,
    frame: &Frame<'_>,
    ctx: &mut ExecCtx<'_>,
    sink: &mut Sink<'_>,
) -> Result<()> {
    let mut pass = |ctx: &mut ExecCtx<'_>, row: Vec<Value>| {
        if query.distinct {
            ctx.count(query, Operator::Unique, 0, 1);
        }
        sink(ctx, row)
    };
    let mut distinct = query
        .distinct
        .then(|| Box::new(Distinct::new("DISTINCT", &[])));
    let mut add = |ctx: &mut ExecCtx<'_>, row: Vec<Value>| {
        ctx.count(query, Operator::Body, 0, 1);
        match &mut distinct {
            Some(distinct) => distinct.push(row, ctx, &mut pass),
            None => pass(ctx, row),
        }
    };
    match top.filter(|_| ctx.store.pushdown().is_some()) {
        Some(count) if batches()?.top_rows(query, count, frame, ctx, &mut add)? => {}
        _ => body(query, frame, ctx, &mut add)?,
    }
    distinct.map_or(Ok(()), |distinct| distinct.finish(ctx, &mut pass))
}

/// Puts things in the order of their rows.
pub(super) fn sort_rows<T>(things: &mut [T], keys: &[SortKey], row: impl Fn(&T) -> &Vec<Value>) {
    if !keys.is_empty() {
        things.sort_by(|a, b| order(row(a), row(b), keys));
    }
}

pub(super) fn order(a: &[Value], b: &[Value], keys: &[SortKey]) -> Ordering {
    for key in keys {
        let order = compare_key(&a[key.column], &b[key.column], key.desc, key.nulls_first);
        if order.is_ne() {
            return order;
        }
    }
    Ordering::Equal
}

pub(super) fn compare_key(a: &Value, b: &Value, desc: bool, nulls_first: bool) -> Ordering {
    match (a.is_null(), b.is_null()) {
        (true, true) => Ordering::Equal,
        (true, false) if nulls_first => Ordering::Less,
        (true, false) => Ordering::Greater,
        (false, true) if nulls_first => Ordering::Greater,
        (false, true) => Ordering::Less,
        (false, false) if desc => compare(b, a),
        (false, false) => compare(a, b),
    }
}

/// The select list over a row of FROM, or of its groups, hidden sort keys included. If some columns come late, the row itself
/// is behind it.
pub fn projected(
    query: &Query,
    row: &[Value],
    frame: &Frame<'_>,
    ctx: &mut ExecCtx<'_>,
) -> Result<Vec<Value>> {
    let QueryBody::Select { project, .. } = &query.body else {
        return Err(Error::internal("a select list outside of a SELECT"));
    };
    let frame = frame.with_row(row);
    if query.late.is_empty() {
        return eval_all(project, &frame, ctx);
    }
    let mut made = Vec::with_capacity(project.len() + row.len());
    for (place, e) in project.iter().enumerate() {
        made.push(match query.late.contains(&place) {
            true => Value::Null,
            false => eval(e, &frame, ctx)?,
        });
    }
    made.extend_from_slice(row);
    Ok(made)
}

/// Evaluates the late columns of a projected row: once, or for each result of a postponed
/// set-returning function. Returns false if the sink has stopped the query.
pub(super) fn complete(
    query: &Query,
    mut made: Vec<Value>,
    frame: &Frame<'_>,
    ctx: &mut ExecCtx<'_>,
    sink: &mut Sink<'_>,
) -> Result<bool> {
    let QueryBody::Select { project, .. } = &query.body else {
        return Err(Error::internal("late columns outside of a SELECT"));
    };
    let row = made.split_off(project.len());
    let mut finish = |ctx: &mut ExecCtx<'_>, mut made: Vec<Value>, row: &[Value]| {
        for place in &query.late {
            made[*place] = eval(&project[*place], &frame.with_row(row), ctx)?;
        }
        sink(ctx, made)
    };
    if !query.expands_late {
        return finish(ctx, made, &row);
    }
    let flow = steps::extend(&query.sets, &row, frame, ctx, &mut |ctx, row| {
        Ok(match finish(ctx, made.clone(), row)? {
            true => ControlFlow::Continue(()),
            false => ControlFlow::Break(()),
        })
    })?;
    Ok(flow.is_continue())
}

/// Projected rows.
fn body(
    query: &Query,
    frame: &Frame<'_>,
    ctx: &mut ExecCtx<'_>,
    sink: &mut Sink<'_>,
) -> Result<()> {
    match &query.body {
        QueryBody::Values(rows) => {
            for row in rows {
                ctx.step()?;
                let made = eval_all(row, frame, ctx)?;
                if !sink(ctx, made)? {
                    break;
                }
            }
            Ok(())
        }
        QueryBody::SetOperation {
            left,
            right,
            kind,
            all,
        } => set_operation::run(left, right, *kind, *all, frame, ctx, sink),
        QueryBody::Recursive(query) => recursive::run(query, frame, ctx, sink),
        QueryBody::Select { .. } => input_rows(query, frame, ctx, &mut |ctx, row| {
            project(query, row, frame, ctx, sink)
        }),
    }
}

/// Rows of FROM, or of its groups, each followed by the results of the window functions.
#[inline]
pub(super) fn input_rows(
    query: &Query,
    frame: &Frame<'_>,
    ctx: &mut ExecCtx<'_>,
    sink: &mut steps::RowSink<'_>,
) -> Result<()> {
    let may_batch = ctx.batch.trial.is_none() && !ctx.batch.may_stop && ctx.allows_batches();
    if may_batch && batches()?.input_rows(query, frame, ctx, sink)? {
        return Ok(());
    }
    input_by_rows(query, frame, ctx, sink)
}

/// As `input_rows`, in the row executor.
#[inline]
pub fn input_by_rows(
    query: &Query,
    frame: &Frame<'_>,
    ctx: &mut ExecCtx<'_>,
    sink: &mut steps::RowSink<'_>,
) -> Result<()> {
    match &query.body {
        QueryBody::Select { windows, .. } if !windows.is_empty() => {
            let rows: &Produce<'_> = &|ctx, add| rows_or_groups(query, frame, ctx, add);
            with_windows(rows, windows, frame, ctx, sink)
        }
        _ => rows_or_groups(query, frame, ctx, sink),
    }
}

/// Passes on each of `rows`, followed by the results of the calls.
pub fn with_windows(
    rows: &Produce<'_>,
    calls: &[WindowCall],
    frame: &Frame<'_>,
    ctx: &mut ExecCtx<'_>,
    sink: &mut steps::RowSink<'_>,
) -> Result<()> {
    let mut input = Windows::new(calls);
    rows(ctx, &mut |ctx, row| {
        input.push(row, frame, ctx).map(ControlFlow::Continue)
    })?;
    input.finish(frame, ctx, sink)
}

fn rows_or_groups(
    query: &Query,
    frame: &Frame<'_>,
    ctx: &mut ExecCtx<'_>,
    sink: &mut steps::RowSink<'_>,
) -> Result<()> {
    let QueryBody::Select {
        steps,
        filter,
        grouping,
        ..
    } = &query.body
    else {
        return Err(Error::internal("FROM outside of a SELECT"));
    };
    let has_rows = match filter {
        Some(filter) => truth(filter, frame, ctx)? == Some(true),
        None => true,
    };
    match grouping {
        Some(grouping) => {
            let input = if has_rows {
                group::Input::Steps(steps)
            } else {
                group::Input::Rows(&|_, _| Ok(()))
            };
            group::rows(input, grouping, frame, ctx, &mut |ctx, mut row| {
                Ok(sink(ctx, &mut row)?.is_continue())
            })
        }
        None if has_rows => steps::run(steps, frame, ctx, sink).map(drop),
        None => Ok(()),
    }
}

/// Passes on the select list of a row: once, or for each result of its set-returning functions.
#[inline]
fn project(
    query: &Query,
    row: &[Value],
    frame: &Frame<'_>,
    ctx: &mut ExecCtx<'_>,
    sink: &mut Sink<'_>,
) -> Result<ControlFlow<()>> {
    let mut one = |ctx: &mut ExecCtx<'_>, row: &[Value]| {
        let made = projected(query, row, frame, ctx)?;
        Ok(match sink(ctx, made)? {
            true => ControlFlow::Continue(()),
            false => ControlFlow::Break(()),
        })
    };
    match query.sets.is_empty() || query.expands_late {
        true => one(ctx, row),
        false => steps::extend(&query.sets, row, frame, ctx, &mut |ctx, row| one(ctx, row)),
    }
}
