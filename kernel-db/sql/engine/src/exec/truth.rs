//! Truth of conditions, in SQL's three-valued logic.

use super::eval::{eval, kept, kept_at, peek, value};
use super::in_query::in_query;
use super::{ExecCtx, Frame, cost, query};
use crate::compare::{compare, not_distinct, sql_compare};
use crate::plan::{AnyOf, CompareOp, Expr, InList, Query, SubqueryKind};
use crate::{Value, array, like};
use kernel_base::error::{Error, Result};

/// A list of more values that are the same for all rows is sorted once, instead of being compared value by value for each row.
const COMPARED_MAX: usize = 32;

/// A condition's truth; none is SQL's unknown.
pub fn truth(expr: &Expr, frame: &Frame<'_>, ctx: &mut ExecCtx<'_>) -> Result<Option<bool>> {
    match expr {
        Expr::Compare { op, left, right } => {
            value!(l, left, frame, ctx);
            value!(r, right, frame, ctx);
            ctx.steps(cost::of_comparison(l, r))?;
            Ok(sql_compare(l, r).map(|o| holds(*op, o)))
        }
        Expr::And(list) => connective(list, false, frame, ctx),
        Expr::Or(list) => connective(list, true, frame, ctx),
        Expr::Not(e) => Ok(truth(e, frame, ctx)?.map(|t| !t)),
        Expr::IsNull { expr, negated } => {
            value!(v, expr, frame, ctx);
            Ok(Some(is_null(v, *negated)))
        }
        Expr::IsBool {
            expr,
            want,
            negated,
        } => Ok(Some((truth(expr, frame, ctx)? == Some(*want)) != *negated)),
        Expr::Distinct {
            left,
            right,
            negated,
        } => {
            value!(l, left, frame, ctx);
            value!(r, right, frame, ctx);
            ctx.steps(cost::of_comparison(l, r))?;
            Ok(Some(not_distinct(l, r) == *negated))
        }
        Expr::In(list) => in_list(list, frame, ctx),
        Expr::Any(any) => any_of(any, frame, ctx),
        Expr::Like {
            expr,
            pattern,
            escape,
            insensitive,
            negated,
        } => {
            value!(text, expr, frame, ctx);
            value!(pattern, pattern, frame, ctx);
            let (Some(text), Some(pattern)) = (text.as_str(), pattern.as_str()) else {
                return Ok(None);
            };
            ctx.steps(cost::of_search(text, pattern))?;
            let found = like::like(text, pattern, *escape, *insensitive)?;
            Ok(Some(found != *negated))
        }
        Expr::Subquery {
            kind: SubqueryKind::Exists,
            query,
            once,
        } => exists(query, *once, frame, ctx),
        Expr::Subquery {
            kind: SubqueryKind::In { expr, negated },
            query,
            once,
        } => Ok(in_query(expr, query, *once, frame, ctx)?.map(|t| t != *negated)),
        other => {
            value!(v, other, frame, ctx);
            as_truth(v)
        }
    }
}

pub(super) fn as_truth(value: &Value) -> Result<Option<bool>> {
    match value {
        Value::Bool(b) => Ok(Some(*b)),
        Value::Null => Ok(None),
        other => Err(Error::internal(format!(
            "condition is {}",
            other.data_type().name()
        ))),
    }
}

/// A row is null if all its fields are, and not null if none is.
pub(super) fn is_null(value: &Value, negated: bool) -> bool {
    match value {
        Value::Record(fields) if negated => fields.iter().all(|f| !f.is_null()),
        Value::Record(fields) => fields.iter().all(Value::is_null),
        other => other.is_null() != negated,
    }
}

#[inline]
pub fn holds(op: CompareOp, order: std::cmp::Ordering) -> bool {
    match op {
        CompareOp::Eq => order.is_eq(),
        CompareOp::Ne => order.is_ne(),
        CompareOp::Lt => order.is_lt(),
        CompareOp::Le => order.is_le(),
        CompareOp::Gt => order.is_gt(),
        CompareOp::Ge => order.is_ge(),
    }
}

/// Values to be looked for with `is_among`.
pub(super) fn in_order(mut values: Vec<Value>) -> Value {
    values.sort_by(compare);
    Value::Record(values.into())
}

/// `wanted IN (values)`, of what `in_order` made.
pub(super) fn is_among(wanted: &Value, values: &[Value]) -> Option<bool> {
    match values.binary_search_by(|value| compare(value, wanted)) {
        _ if values.is_empty() => Some(false),
        _ if wanted.is_null() => None,
        Ok(_) => Some(true),
        // NULL is last.
        Err(_) if values.last().is_some_and(Value::is_null) => None,
        Err(_) => Some(false),
    }
}

fn in_list(list: &InList, frame: &Frame<'_>, ctx: &mut ExecCtx<'_>) -> Result<Option<bool>> {
    value!(wanted, &list.expr, frame, ctx);
    if list.list.len() > COMPARED_MAX {
        let constant = |item: &Expr| match item {
            Expr::Const(value) => Some(value.clone()),
            Expr::Param(index) => frame.params.get(*index).cloned(),
            _ => None,
        };
        let constants = kept_at(std::ptr::from_ref(list).addr(), ctx, |_| {
            kernel_base::meter::reserve_large(3 * list.list.len() * size_of::<Value>())?;
            let all: Option<Vec<Value>> = list.list.iter().map(constant).collect();
            Ok(all.map_or(Value::Null, in_order))
        })?;
        if let Value::Record(values) = &constants {
            return Ok(is_among(wanted, values).map(|found| found != list.negated));
        }
    }
    let mut unknown = wanted.is_null() && !list.list.is_empty();
    for item in &list.list {
        value!(item, item, frame, ctx);
        ctx.steps(cost::of_comparison(wanted, item))?;
        match sql_compare(wanted, item) {
            Some(order) if order.is_eq() => return Ok(Some(!list.negated)),
            Some(_) => {}
            None => unknown = true,
        }
    }
    Ok(if unknown { None } else { Some(list.negated) })
}

/// ANY is true if one element is, ALL if every one is; unknown counts only if nothing decided.
fn any_of(any: &AnyOf, frame: &Frame<'_>, ctx: &mut ExecCtx<'_>) -> Result<Option<bool>> {
    value!(wanted, &any.expr, frame, ctx);
    value!(list, &any.array, frame, ctx);
    let Some(items) = array::items(list) else {
        return Ok(None);
    };
    let is_in = matches!(
        (any.op, any.all),
        (CompareOp::Eq, false) | (CompareOp::Ne, true)
    );
    let same = matches!(any.array, Expr::Const(_) | Expr::Param(_));
    if items.len() > COMPARED_MAX && is_in && same {
        let values = kept_at(std::ptr::from_ref(any).addr(), ctx, |ctx| {
            ctx.steps(items.len() as u64 + cost::of_values(items))?;
            Ok(in_order(items.to_vec()))
        })?;
        if let Value::Record(values) = &values {
            return Ok(is_among(wanted, values).map(|found| found != any.all));
        }
    }
    ctx.steps(cost::of_value(list))?;
    let mut unknown = false;
    for item in items.iter() {
        match sql_compare(wanted, item).map(|o| holds(any.op, o)) {
            Some(truth) if truth != any.all => return Ok(Some(truth)),
            Some(_) => {}
            None => unknown = true,
        }
    }
    Ok((!unknown).then_some(any.all))
}

/// AND and OR: `decisive` ends it at once, unknown counts only if nothing decided.
fn connective(
    list: &[Expr],
    decisive: bool,
    frame: &Frame<'_>,
    ctx: &mut ExecCtx<'_>,
) -> Result<Option<bool>> {
    let mut unknown = false;
    for e in list {
        match truth(e, frame, ctx)? {
            Some(truth) if truth == decisive => return Ok(Some(decisive)),
            Some(_) => {}
            None => unknown = true,
        }
    }
    Ok((!unknown).then_some(!decisive))
}

fn exists(
    query: &Query,
    once: bool,
    frame: &Frame<'_>,
    ctx: &mut ExecCtx<'_>,
) -> Result<Option<bool>> {
    let found = kept(query, once, ctx, |ctx| {
        let mut found = false;
        let inner = Frame {
            params: frame.params,
            row: &[],
            outer: Some(frame),
        };
        let may_stop = std::mem::replace(&mut ctx.batch.may_stop, true);
        let run = query::run(query, &inner, ctx, &mut |_, _| {
            found = true;
            Ok(false)
        });
        ctx.batch.may_stop = may_stop;
        run?;
        Ok(Value::Bool(found))
    })?;
    Ok(Some(found == Value::Bool(true)))
}

pub(super) fn all_hold<'e>(
    conditions: impl IntoIterator<Item = &'e Expr>,
    frame: &Frame<'_>,
    ctx: &mut ExecCtx<'_>,
) -> Result<bool> {
    for condition in conditions {
        if truth(condition, frame, ctx)? != Some(true) {
            return Ok(false);
        }
    }
    Ok(true)
}
