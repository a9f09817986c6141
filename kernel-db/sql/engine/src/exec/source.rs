//! The rows of one step's source: a table, a subquery, a WITH query or functions.

mod subquery_keys;

use std::ops::ControlFlow;
use std::rc::Rc;

use bytes::Bytes;

use super::eval::{eval, eval_all};
use super::{ExecCtx, Frame, heads, policies, query, recursive, rows_call, scan};
use crate::compare::compare;
use crate::extensions::batches;
use crate::plan::{Access, Each, Expr, Query, Source, Step};
use crate::{Value, array};
use kernel_base::error::{Error, Result};
use kernel_base::transaction::Property;

/// Keys of a list that are requested from the partitions together.
const KEYS_AT_ONCE: usize = 256;

/// Appends a source row's columns to the row given to it.
pub type Fill<'f> = &'f dyn Fn(&mut Vec<Value>) -> Result<()>;

/// Receives the rows of a source.
pub type Consumer<'c> = dyn FnMut(&mut ExecCtx<'_>, Fill<'_>) -> Result<ControlFlow<()>> + 'c;

/// Calls `f` for each row of the source.
pub fn rows(
    step: &Step,
    frame: &Frame<'_>,
    ctx: &mut ExecCtx<'_>,
    f: &mut Consumer<'_>,
) -> Result<ControlFlow<()>> {
    match &step.source {
        Source::Table { access, .. } => match &step.each {
            None => table_rows(step, access, frame, ctx, f),
            Some(Each::Rows(Expr::Subquery { query, once, .. })) => {
                subquery_keys::rows(step, query, *once, frame, ctx, f)
            }
            Some(each) => {
                let values = each_value(each, frame, ctx)?;
                lookups(step, &values, frame, ctx, f)
            }
        },
        Source::System { table } => {
            table.require_populated()?;
            if !table.is_system {
                // The source only describes the target of a COPY FROM.
                return Err(table.secured().denied());
            }
            ctx.check_system_relation(table)?;
            let rows = crate::extensions::system()?.rows(table, ctx)?;
            streamed(rows, ctx, f)
        }
        Source::Working {
            id,
            name,
            recursive,
            ..
        } => {
            let tables = ctx.state.firing.tables.clone();
            if let Some(rows) = tables.as_ref().and_then(|own| own.rows(*id)) {
                return listed(rows, ctx, f);
            }
            if !recursive {
                ctx.note_read_of_returning();
            }
            let rows = ctx.working(*id);
            let rows = rows.ok_or_else(|| Error::internal(format!("{name} outside of itself")))?;
            rows.each(ctx, |ctx, row| give(row, ctx, f))
        }
        Source::Query(query) => query_rows(query, frame, ctx, f),
        Source::Functions { calls, ordinality } => {
            rows_call::rows(calls, *ordinality, frame, ctx, &mut |ctx, row| {
                give(row, ctx, f)
            })
        }
    }
}

/// The rows of the step's table along `access`. Those that fail its conditions may be missing.
#[inline]
pub(super) fn table_rows(
    step: &Step,
    access: &Access,
    frame: &Frame<'_>,
    ctx: &mut ExecCtx<'_>,
    f: &mut Consumer<'_>,
) -> Result<ControlFlow<()>> {
    read_table(step, access, true, frame, ctx, f)
}

/// As `table_rows`, for a caller that bounds the cost of the scan by counting its rows.
pub fn unfiltered_rows(
    step: &Step,
    access: &Access,
    frame: &Frame<'_>,
    ctx: &mut ExecCtx<'_>,
    f: &mut Consumer<'_>,
) -> Result<ControlFlow<()>> {
    read_table(step, access, false, frame, ctx, f)
}

fn read_table(
    step: &Step,
    access: &Access,
    filters: bool,
    frame: &Frame<'_>,
    ctx: &mut ExecCtx<'_>,
    f: &mut Consumer<'_>,
) -> Result<ControlFlow<()>> {
    let Source::Table { table, wanted, .. } = &step.source else {
        return Err(Error::internal("an access path without a table"));
    };
    let fields = heads::fields_of(step);
    if let Some(guard) = step.guard() {
        let types = table.types();
        return scan::rows((table, fields), access, frame, ctx, &mut |ctx, bytes| {
            let decode =
                |row: &mut Vec<Value>| crate::codec::row::decode_wanted(bytes, wanted, row);
            match policies::is_visible(guard, bytes, &types, ctx)? {
                true => f(ctx, &decode),
                false => Ok(ControlFlow::Continue(())),
            }
        });
    }
    if matches!(access, Access::Range(_))
        && ctx.store.pushdown().is_some()
        && let Some(flow) = batches()?.table_rows((step, access), filters, frame, ctx, f)?
    {
        return Ok(flow);
    }
    let mut found = |ctx: &mut ExecCtx<'_>, bytes: &Bytes| {
        f(ctx, &|row| {
            crate::codec::row::decode_wanted(bytes, wanted, row)
        })
    };
    scan::rows((table, fields), access, frame, ctx, &mut found)
}

/// Walks the step's access path once for each value. A record holds the values of several columns.
pub(super) fn lookups(
    step: &Step,
    values: &[Value],
    frame: &Frame<'_>,
    ctx: &mut ExecCtx<'_>,
    f: &mut Consumer<'_>,
) -> Result<ControlFlow<()>> {
    let Source::Table { table, access, .. } = &step.source else {
        return Err(Error::internal("a list of keys without a table"));
    };
    if !values.is_empty() && step.has_computed_keys() {
        ctx.leave_partition()?;
    }
    let mut row = frame.row.to_vec();
    let place = |row: &mut Vec<Value>, value: &Value| {
        row.resize(step.offset, Value::Null);
        match value {
            Value::Record(fields) if fields.composite().is_none() => row.extend_from_slice(fields),
            one => row.push(one.clone()),
        }
    };
    for batch in values.chunks(KEYS_AT_ONCE) {
        ctx.check_trial()?;
        let stops_early = step.stops_early || ctx.batch.is_sparing;
        if batch.len() > 1 && !stops_early && ctx.store.has(Property::Prefetches) {
            let mut wanted = scan::Prefetch::default();
            for value in batch {
                place(&mut row, value);
                wanted.add(table, access, &frame.with_row(&row), ctx)?;
            }
            heads::accepting(heads::fields_of(step), ctx, |ctx| wanted.request(ctx))?;
        }
        for value in batch {
            ctx.step()?;
            place(&mut row, value);
            if table_rows(step, access, &frame.with_row(&row), ctx, f)?.is_break() {
                return Ok(ControlFlow::Break(()));
            }
        }
    }
    Ok(ControlFlow::Continue(()))
}

fn query_rows(
    query: &Query,
    frame: &Frame<'_>,
    ctx: &mut ExecCtx<'_>,
    f: &mut Consumer<'_>,
) -> Result<ControlFlow<()>> {
    let inner = frame.inner();
    if let Some(place) = query.shared {
        let rows = match ctx.working(place) {
            Some(rows) => rows,
            None => {
                let rows = Rc::new(recursive::all_rows(query, &inner, ctx)?);
                ctx.set_working(place, Some(Rc::clone(&rows)));
                rows
            }
        };
        return rows.each(ctx, |ctx, row| give(row, ctx, f));
    }
    let mut flow = ControlFlow::Continue(());
    let may_stop = ctx.batch.may_stop;
    query::run(query, &inner, ctx, &mut |ctx, own| {
        // The later steps belong to the outer query.
        let of_inner = std::mem::replace(&mut ctx.batch.may_stop, may_stop);
        let given = give(&own, ctx, f);
        ctx.batch.may_stop = of_inner;
        flow = given?;
        Ok(flow.is_continue())
    })?;
    Ok(flow)
}

/// The values that an access path is walked for.
fn each_value(each: &Each, frame: &Frame<'_>, ctx: &mut ExecCtx<'_>) -> Result<Vec<Value>> {
    let list = match each {
        Each::List(list) => return Ok(distinct(eval_all(list, frame, ctx)?)),
        Each::Elements(array) => eval(array, frame, ctx)?,
        Each::Rows(_) | Each::Joined { .. } => {
            return Err(Error::internal("keys without a source"));
        }
    };
    Ok(distinct(
        array::items(&list).map_or_else(Vec::new, |items| items.to_vec()),
    ))
}

/// In order, without duplicates and without NULL.
pub(super) fn distinct(mut values: Vec<Value>) -> Vec<Value> {
    values.retain(|value| !value.is_null());
    values.sort_by(compare);
    values.dedup_by(|a, b| compare(a, b).is_eq());
    values
}

fn streamed(
    rows: crate::functions::set::Rows,
    ctx: &mut ExecCtx<'_>,
    f: &mut Consumer<'_>,
) -> Result<ControlFlow<()>> {
    for own in rows {
        ctx.step()?;
        if give(&own?, ctx, f)?.is_break() {
            return Ok(ControlFlow::Break(()));
        }
    }
    Ok(ControlFlow::Continue(()))
}

fn listed(
    rows: &[Vec<Value>],
    ctx: &mut ExecCtx<'_>,
    f: &mut Consumer<'_>,
) -> Result<ControlFlow<()>> {
    for own in rows {
        ctx.step()?;
        if give(own, ctx, f)?.is_break() {
            return Ok(ControlFlow::Break(()));
        }
    }
    Ok(ControlFlow::Continue(()))
}

/// Passes one row to `f`.
fn give(own: &[Value], ctx: &mut ExecCtx<'_>, f: &mut Consumer<'_>) -> Result<ControlFlow<()>> {
    f(ctx, &|row| {
        row.extend_from_slice(own);
        Ok(())
    })
}
