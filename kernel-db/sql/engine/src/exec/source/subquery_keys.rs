//! The rows of a table at the keys that a subquery gives.

use std::ops::ControlFlow;
use std::rc::Rc;

use super::{Consumer, KEYS_AT_ONCE, lookups};
use crate::Value;
use crate::exec::eval::kept;
use crate::exec::spill::{OrderBy, RowList};
use crate::exec::{ExecCtx, Frame, query};
use crate::plan::{Query, SortKey, Step};
use kernel_base::error::Result;

/// With `once`, the keys are the same for the whole statement.
pub(super) fn rows(
    step: &Step,
    query: &Query,
    once: bool,
    frame: &Frame<'_>,
    ctx: &mut ExecCtx<'_>,
    f: &mut Consumer<'_>,
) -> Result<ControlFlow<()>> {
    let mut spilled = None;
    let in_memory = kept(query, once, ctx, |ctx| {
        let keys = sorted_keys(query, frame, ctx)?;
        if keys.has_spilled() {
            spilled = Some(Rc::new(keys));
            return Ok(Value::Null);
        }
        Ok(Value::Record(values(&keys, 0..keys.count())?.into()))
    })?;
    if let Value::Record(values) = &in_memory {
        return lookups(step, values, frame, ctx, f);
    }
    let address = std::ptr::from_ref(query).addr();
    let earlier = ctx.statement_state().key_lists.get(&address).cloned();
    let keys = match spilled.or(earlier) {
        Some(keys) => keys,
        // A cursor keeps no file between two fetches.
        None => Rc::new(sorted_keys(query, frame, ctx)?),
    };
    let lists = &mut ctx.statement_state().key_lists;
    lists.insert(address, Rc::clone(&keys));
    for start in (0..keys.count()).step_by(KEYS_AT_ONCE) {
        let batch = values(&keys, (start..keys.count()).take(KEYS_AT_ONCE))?;
        if lookups(step, &batch, frame, ctx, f)?.is_break() {
            return Ok(ControlFlow::Break(()));
        }
    }
    Ok(ControlFlow::Continue(()))
}

/// The subquery's rows in order, without duplicates and without those that have a NULL.
fn sorted_keys(query: &Query, frame: &Frame<'_>, ctx: &mut ExecCtx<'_>) -> Result<RowList> {
    let order = Vec::from_iter((0..query.columns.len()).map(|column| SortKey {
        column,
        desc: false,
        nulls_first: false,
    }));
    let mut sort = OrderBy::new(&order, None);
    query::run(query, &frame.inner(), ctx, &mut |ctx, row| {
        if !row.iter().any(Value::is_null) {
            sort.push(row, ctx)?;
        }
        Ok(true)
    })?;
    let mut keys = RowList::new("IN");
    let mut previous: Vec<Value> = Vec::new();
    sort.finish(ctx, &mut |ctx, row| {
        if keys.count() == 0 || query::order(&previous, &row, &order).is_ne() {
            previous.clone_from(&row);
            keys.push(row, ctx)?;
        }
        Ok(true)
    })?;
    Ok(keys)
}

/// Some of the keys, as `lookups` takes them.
fn values(keys: &RowList, indexes: impl Iterator<Item = usize>) -> Result<Vec<Value>> {
    let value = |key: &[Value]| match key {
        [one] => one.clone(),
        several => Value::Record(several.to_vec().into()),
    };
    indexes.map(|index| keys.read(index, value)).collect()
}
