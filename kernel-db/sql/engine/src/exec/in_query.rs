//! `x IN (subquery)`.
//!
//! A subquery that is the same for all rows runs once. Its rows stay sorted in memory, or move to a
//! temporary file. If they fit into neither, it runs again for each row, as a correlated one does.

use std::borrow::Borrow;
use std::cmp::Ordering;
use std::ops::ControlFlow;
use std::rc::Rc;

use super::eval::{eval, kept, peek, value};
use super::kept::Kept;
use super::spill::{DiskTable, DiskTableBuilder};
use super::truth::{in_order, is_among};
use super::{ExecCtx, Frame, query};
use crate::Value;
use crate::compare::{GroupKey, sql_compare};
use crate::plan::{Expr, Query};
use kernel_base::error::Result;

/// On disk, all rows with a NULL have this key.
const PARTIAL_KEY: &[u8] = &[];

pub(super) fn in_query(
    wanted: &Expr,
    query: &Query,
    once: bool,
    frame: &Frame<'_>,
    ctx: &mut ExecCtx<'_>,
) -> Result<Option<bool>> {
    if once {
        return in_kept(wanted, query, frame, ctx);
    }
    let (mut found, mut unknown) = (false, false);
    let inner = Frame {
        params: frame.params,
        row: &[],
        outer: Some(frame),
    };
    let wanted = eval(wanted, frame, ctx)?;
    let wanted = columns(&wanted, query.columns.len() > 1);
    query::run(query, &inner, ctx, &mut |_, row| {
        let mut same = wanted
            .iter()
            .zip(&row)
            .map(|(w, item)| sql_compare(w, item));
        // A field that differs decides, whatever is unknown.
        if same.clone().all(|order| order.is_none_or(Ordering::is_eq)) {
            match same.all(|order| order.is_some()) {
                true => found = true,
                false => unknown = true,
            }
        }
        Ok(!found)
    })?;
    Ok(match (found, unknown) {
        (true, _) => Some(true),
        (false, true) => None,
        (false, false) => Some(false),
    })
}

/// Collects the rows of a subquery.
struct Loader {
    is_row: bool,
    values: Vec<Value>,
    /// Rows of several columns with a NULL. They make some comparisons unknown.
    partial: Vec<Value>,
    kept: Kept,
    disk: Option<DiskTableBuilder>,
}

impl Loader {
    /// Fails with 54000 if the row fits nowhere.
    fn add(&mut self, row: Vec<Value>, ctx: &mut ExecCtx<'_>) -> Result<()> {
        if self.disk.is_none()
            && !self.kept.fits(ctx, &row)
            && let Some(mut disk) = DiskTableBuilder::new(ctx)?
        {
            let [values, partial] = [&mut self.values, &mut self.partial].map(std::mem::take);
            for value in values.iter().chain(&partial) {
                push(&mut disk, columns(value, self.is_row), ctx)?;
            }
            self.disk = Some(disk);
        }
        if let Some(disk) = &mut self.disk {
            return push(disk, &row, ctx);
        }
        self.kept.add(ctx, &row)?;
        match self.is_row {
            false => self.values.extend(row),
            true if has_null(&row) => self.partial.push(Value::Record(row.into())),
            true => self.values.push(Value::Record(row.into())),
        }
        Ok(())
    }
}

fn push(disk: &mut DiskTableBuilder, row: &[Value], ctx: &mut ExecCtx<'_>) -> Result<()> {
    match has_null(row) {
        true => disk.push(PARTIAL_KEY, row, ctx),
        false => disk.push(GroupKey::new(row).borrow(), row, ctx),
    }
}

/// None in place of a limit's error.
fn within_limits<T>(result: Result<T>) -> Result<Option<T>> {
    match result {
        Err(error) if error.sqlstate() == sqlstate::PROGRAM_LIMIT_EXCEEDED => Ok(None),
        other => other.map(Some),
    }
}

/// Returns a record of the sorted values and the partial rows, or NULL if they do not fit into
/// memory. A table on disk goes to the statement's state.
fn load(query: &Query, frame: &Frame<'_>, ctx: &mut ExecCtx<'_>) -> Result<Value> {
    let mut loader = Loader {
        is_row: query.columns.len() > 1,
        values: Vec::new(),
        partial: Vec::new(),
        kept: Kept::new("IN"),
        disk: None,
    };
    let mut fits = true;
    query::run(query, &frame.inner(), ctx, &mut |ctx, row| {
        fits = within_limits(loader.add(row, ctx))?.is_some();
        Ok(fits)
    })?;
    match loader.disk {
        _ if !fits => {}
        None => {
            let both = vec![in_order(loader.values), in_order(loader.partial)];
            return Ok(Value::Record(both.into()));
        }
        Some(disk) => {
            if let Some(table) = within_limits(disk.finish(ctx))? {
                let sets = &mut ctx.statement_state().in_sets;
                sets.insert(std::ptr::from_ref(query).addr(), Rc::new(table));
            }
        }
    }
    Ok(Value::Null)
}

fn in_kept(
    wanted: &Expr,
    query: &Query,
    frame: &Frame<'_>,
    ctx: &mut ExecCtx<'_>,
) -> Result<Option<bool>> {
    let is_row = query.columns.len() > 1;
    let values = kept(query, true, ctx, |ctx| load(query, frame, ctx))?;
    let [values, partial] = fields(&values) else {
        let place = std::ptr::from_ref(query).addr();
        let state = ctx.statement.as_ref();
        let Some(table) = state.and_then(|state| state.in_sets.get(&place)).cloned() else {
            return in_query(wanted, query, false, frame, ctx);
        };
        value!(wanted, wanted, frame, ctx);
        return is_on_disk(columns(wanted, is_row), &table, ctx);
    };
    let (values, partial) = (fields(values), fields(partial));
    value!(wanted, wanted, frame, ctx);
    let found = is_among(wanted, values);
    if !is_row || found == Some(true) {
        return Ok(found);
    }
    let whole = if has_null(fields(wanted)) {
        values
    } else {
        &[]
    };
    for row in partial.iter().chain(whole) {
        ctx.step()?;
        if may_equal(fields(wanted), fields(row)) {
            return Ok(None);
        }
    }
    Ok(Some(false))
}

fn is_on_disk(wanted: &[Value], table: &DiskTable, ctx: &mut ExecCtx<'_>) -> Result<Option<bool>> {
    let mut has_candidate = |key: Option<&[u8]>| {
        let flow = table.each(key, ctx, &mut |_, _, row| {
            Ok(match may_equal(wanted, row) {
                true => ControlFlow::Break(()),
                false => ControlFlow::Continue(()),
            })
        });
        flow.map(|flow| flow.is_break())
    };
    let is_unknown = match has_null(wanted) {
        true => has_candidate(None)?,
        false if has_candidate(Some(GroupKey::new(wanted).borrow()))? => return Ok(Some(true)),
        false => has_candidate(Some(PARTIAL_KEY))?,
    };
    Ok((!is_unknown).then_some(false))
}

/// True if no pair of columns is known to differ.
fn may_equal(a: &[Value], b: &[Value]) -> bool {
    let mut pairs = a.iter().zip(b);
    pairs.all(|(a, b)| sql_compare(a, b).is_none_or(Ordering::is_eq))
}

fn has_null(row: &[Value]) -> bool {
    row.iter().any(Value::is_null)
}

fn columns(value: &Value, is_row: bool) -> &[Value] {
    match value {
        Value::Record(fields) if is_row => fields,
        one => std::slice::from_ref(one),
    }
}

fn fields(record: &Value) -> &[Value] {
    match record {
        Value::Record(fields) => fields,
        _ => &[],
    }
}
