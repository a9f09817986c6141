//! Values of expressions.

use std::sync::Arc;

use super::arena::Pooled;
use super::compiled::{Rows, push_copy};
use super::kept::Kept;
use super::truth::truth;
use super::{ExecCtx, Frame, cost, query, sequences};
use crate::cast::{self, CastContext};
use crate::catalog::{FunctionDef, Procedure, Returned};
use crate::compare::{compare, sql_compare};
use crate::functions::{Function, Volatility};
use crate::plan::{Expr, Query, RoutineCall, SubqueryKind};
use crate::settings::Overridden;
use crate::{DataType, Value, array, codec};
use kernel_base::error::{Error, Result};
use kernel_base::transaction::SLOTS;
use kernel_sql_syntax::parser;

/// A value that is already there, without copying it.
#[inline]
pub(super) fn peek<'v>(expr: &'v Expr, frame: &Frame<'v>) -> Option<&'v Value> {
    match expr {
        Expr::Column(i) => frame.row.get(*i),
        Expr::Const(value) => Some(value),
        Expr::Param(i) => frame.params.get(*i),
        _ => None,
    }
}

/// Binds `$name` to a reference to the expression's value.
macro_rules! value {
    ($name:ident, $expr:expr, $frame:expr, $ctx:expr) => {
        let made;
        let $name: &Value = match peek($expr, $frame) {
            Some(value) => value,
            None => {
                made = eval($expr, $frame, $ctx)?;
                &made
            }
        };
    };
}

pub(super) use value;

pub fn eval(expr: &Expr, frame: &Frame<'_>, ctx: &mut ExecCtx<'_>) -> Result<Value> {
    match expr {
        Expr::Const(value) => Ok(value.clone()),
        Expr::Column(_) | Expr::Param(_) => {
            peek(expr, frame).cloned().ok_or_else(|| no_value(expr))
        }
        Expr::Function { function, args } => match args.as_slice() {
            [only] => {
                value!(a, only, frame, ctx);
                built_in(function, std::slice::from_ref(a), ctx)
            }
            [left, right] => {
                let pair = [eval(left, frame, ctx)?, eval(right, frame, ctx)?];
                built_in(function, &pair, ctx)
            }
            args => {
                let mut values = Pooled::new();
                for arg in args {
                    values.push(eval(arg, frame, ctx)?);
                }
                built_in(function, &values, ctx)
            }
        },
        Expr::Compare { .. }
        | Expr::And(_)
        | Expr::Or(_)
        | Expr::Not(_)
        | Expr::IsNull { .. }
        | Expr::IsBool { .. }
        | Expr::Distinct { .. }
        | Expr::In(_)
        | Expr::Any(_)
        | Expr::Like { .. }
        | Expr::Subquery {
            kind: SubqueryKind::Exists | SubqueryKind::In { .. },
            ..
        } => Ok(truth(expr, frame, ctx)?.map_or(Value::Null, Value::Bool)),
        other => eval_rare(other, frame, ctx),
    }
}

#[inline]
pub(super) fn built_in(
    function: &Function,
    args: &[Value],
    ctx: &mut ExecCtx<'_>,
) -> Result<Value> {
    cost::pay(cost::of_call(function, args), args, ctx)?;
    let made = function.call(args, &mut ctx.functions())?;
    ctx.steps(cost::of_value(&made))?;
    Ok(made)
}

fn eval_rare(expr: &Expr, frame: &Frame<'_>, ctx: &mut ExecCtx<'_>) -> Result<Value> {
    match expr {
        Expr::Outer { depth, column } => outer(*depth, *column, frame),
        Expr::Case { whens, otherwise } => {
            for (when, then) in whens {
                if truth(when, frame, ctx)? == Some(true) {
                    return eval(then, frame, ctx);
                }
            }
            match otherwise {
                Some(e) => eval(e, frame, ctx),
                None => Ok(Value::Null),
            }
        }
        Expr::Switch(parts) => switch(&parts.0, &parts.1, frame, ctx),
        Expr::Operand => operand(ctx),
        Expr::Coalesce(list) => {
            for item in list {
                let value = eval(item, frame, ctx)?;
                if !value.is_null() {
                    return Ok(value);
                }
            }
            Ok(Value::Null)
        }
        Expr::NullIf(left, right) => null_if(left, right, frame, ctx),
        Expr::Extreme { greatest, args } => extreme(*greatest, args, frame, ctx),
        Expr::Cast {
            expr,
            to,
            explicit,
            max_len,
            ..
        } => {
            value!(v, expr, frame, ctx);
            cost::pay(cost::of_value(v), std::slice::from_ref(v), ctx)?;
            cast_value(v, *to, *explicit, *max_len, ctx)
        }
        Expr::Array { .. }
        | Expr::Element { .. }
        | Expr::Lookup { .. }
        | Expr::Subquery {
            kind: SubqueryKind::Array(_),
            ..
        } => eval_array(expr, frame, ctx),
        Expr::Subquery { query, once, .. } => {
            kept(query, *once, ctx, |ctx| scalar(query, frame, ctx))
        }
        Expr::Routine(call) => routine_value(call, frame, ctx),
        Expr::Domain(own) => {
            let value = eval(&own.value, frame, ctx)?;
            own.check.run(&value, ctx).map(|()| value)
        }
        Expr::NextVal(sequence) => sequences::next_value(sequence, ctx),
        Expr::CurrVal(sequence) => sequences::current_value(sequence, ctx),
        Expr::PartitionOf(key) => partition_of(key, frame, ctx),
        Expr::Row(fields) => record(fields, frame, ctx),
        Expr::Aggregate(_) => Err(Error::internal("an aggregate outside of its group")),
        other => Err(Error::internal(format!(
            "expression {other:?} has no value"
        ))),
    }
}

fn null_if(left: &Expr, right: &Expr, frame: &Frame<'_>, ctx: &mut ExecCtx<'_>) -> Result<Value> {
    let left = eval(left, frame, ctx)?;
    let right = eval(right, frame, ctx)?;
    ctx.steps(cost::of_comparison(&left, &right))?;
    let same = sql_compare(&left, &right).is_some_and(std::cmp::Ordering::is_eq);
    Ok(if same { Value::Null } else { left })
}

fn record(fields: &[Expr], frame: &Frame<'_>, ctx: &mut ExecCtx<'_>) -> Result<Value> {
    let fields = eval_all(fields, frame, ctx)?;
    array::check_bytes(&fields)?;
    Ok(Value::Record(fields.into()))
}

/// A CASE whose conditions see the operand's value.
fn switch(operand: &Expr, case: &Expr, frame: &Frame<'_>, ctx: &mut ExecCtx<'_>) -> Result<Value> {
    let operand = eval(operand, frame, ctx)?;
    ctx.operands.push(operand);
    let value = eval(case, frame, ctx);
    ctx.operands.pop();
    value
}

fn operand(ctx: &ExecCtx<'_>) -> Result<Value> {
    let operand = ctx.operands.last().cloned();
    operand.ok_or_else(|| Error::internal("an operand outside of its CASE"))
}

fn partition_of(key: &Expr, frame: &Frame<'_>, ctx: &mut ExecCtx<'_>) -> Result<Value> {
    let key = eval(key, frame, ctx)?;
    let partitions = ctx.env.partitions.max(1);
    let partition = u32::from(codec::slot(&key) % SLOTS) % partitions;
    Ok(Value::Int4(i32::try_from(partition).unwrap_or(i32::MAX)))
}

/// Arrays, their elements, and what is looked up in the catalogue.
fn eval_array(expr: &Expr, frame: &Frame<'_>, ctx: &mut ExecCtx<'_>) -> Result<Value> {
    match expr {
        Expr::Subquery {
            kind: SubqueryKind::Array(element),
            query,
            once,
        } => kept(query, *once, ctx, |ctx| {
            array_of(*element, query, frame, ctx)
        }),
        Expr::Array { element, items } => array::construct(*element, eval_all(items, frame, ctx)?),
        Expr::Element { array, index } => {
            value!(list, array, frame, ctx);
            value!(index, index, frame, ctx);
            let found = index.as_int().and_then(|i| array::element(list, &[i]));
            Ok(found.unwrap_or(Value::Null))
        }
        Expr::Lookup { lookup, args } => {
            if lookup.computes_sequence(args) {
                ctx.leave_partition()?;
            }
            let values = eval_all(args, frame, ctx)?;
            lookup.eval(&values, ctx)
        }
        other => Err(Error::internal(format!("expression {other:?} is no array"))),
    }
}

fn cast_value(
    value: &Value,
    to: DataType,
    explicit: bool,
    max_len: Option<u32>,
    ctx: &ExecCtx<'_>,
) -> Result<Value> {
    let context = if explicit {
        CastContext::Explicit
    } else {
        CastContext::Assignment
    };
    let session = cast::Session {
        catalog: &**ctx.catalog(),
        now: Some(ctx.env.wall_us),
    };
    let made = cast::cast_in(value, to, context, Some(session))?;
    match max_len {
        Some(modifier) => cast::fit(made, modifier, context),
        None => Ok(made),
    }
}

/// The error for a column or a parameter that its frame lacks.
#[cold]
pub(super) fn no_value(expr: &Expr) -> Error {
    match expr {
        Expr::Param(i) => Error::new(
            sqlstate::PROTOCOL_VIOLATION,
            format!("parameter ${} has no value", i + 1),
        ),
        other => Error::internal(format!("the row has no {other:?}")),
    }
}

pub fn more_than_one_row() -> Error {
    let message = "more than one row returned by a subquery used as an expression";
    Error::new(sqlstate::CARDINALITY_VIOLATION, message)
}

pub(crate) fn eval_all(
    list: &[Expr],
    frame: &Frame<'_>,
    ctx: &mut ExecCtx<'_>,
) -> Result<Vec<Value>> {
    let mut values = Vec::with_capacity(list.len());
    for e in list {
        values.push(eval(e, frame, ctx)?);
    }
    Ok(values)
}

fn outer(depth: usize, column: usize, frame: &Frame<'_>) -> Result<Value> {
    let mut at = frame;
    for _ in 0..depth {
        at = at.outer.ok_or_else(|| Error::internal("no outer row"))?;
    }
    at.row
        .get(column)
        .cloned()
        .ok_or_else(|| Error::internal(format!("outer row has no place {column}")))
}

/// A subquery's result: the first one, if it is the same for all rows of the statement.
pub(super) fn kept(
    query: &Query,
    once: bool,
    ctx: &mut ExecCtx<'_>,
    make: impl FnOnce(&mut ExecCtx<'_>) -> Result<Value>,
) -> Result<Value> {
    match once {
        true => kept_at(std::ptr::from_ref(query).addr(), ctx, make),
        false => make(ctx),
    }
}

/// What was made first for a part of the plan: that stays in its place while its statement runs.
pub(super) fn kept_at(
    place: usize,
    ctx: &mut ExecCtx<'_>,
    make: impl FnOnce(&mut ExecCtx<'_>) -> Result<Value>,
) -> Result<Value> {
    if let Some((_, value)) = ctx.subqueries.iter().find(|(at, _)| *at == place) {
        return Ok(value.clone());
    }
    let value = make(ctx)?;
    ctx.subqueries.push((place, value.clone()));
    Ok(value)
}

fn scalar(query: &Query, frame: &Frame<'_>, ctx: &mut ExecCtx<'_>) -> Result<Value> {
    let mut result: Option<Value> = None;
    let inner = Frame {
        params: frame.params,
        row: &[],
        outer: Some(frame),
    };
    query::run(query, &inner, ctx, &mut |_, mut row| {
        if result.is_some() {
            return Err(more_than_one_row());
        }
        result = Some(match row.len() {
            0 => Value::Null,
            1 => row.swap_remove(0),
            _ => Value::Record(row.into()),
        });
        Ok(true)
    })?;
    Ok(result.unwrap_or(Value::Null))
}

/// The only column of all rows.
fn array_of(
    element: DataType,
    query: &Query,
    frame: &Frame<'_>,
    ctx: &mut ExecCtx<'_>,
) -> Result<Value> {
    let (mut items, mut kept) = (Vec::new(), Kept::new("an array"));
    let inner = Frame {
        params: frame.params,
        row: &[],
        outer: Some(frame),
    };
    query::run(query, &inner, ctx, &mut |ctx, mut row| {
        kept.add(ctx, &row)?;
        items.push(if row.is_empty() {
            Value::Null
        } else {
            row.swap_remove(0)
        });
        // One more than may be kept, so that it is noticed.
        Ok(items.len() <= array::ELEMENTS_MAX)
    })?;
    array::construct(element, items)
}

fn extreme(
    greatest: bool,
    args: &[Expr],
    frame: &Frame<'_>,
    ctx: &mut ExecCtx<'_>,
) -> Result<Value> {
    let mut best = Value::Null;
    for arg in args {
        let value = eval(arg, frame, ctx)?;
        if value.is_null() {
            continue;
        }
        ctx.steps(cost::of_comparison(&value, &best))?;
        let order = compare(&value, &best);
        if best.is_null() || (greatest && order.is_gt()) || (!greatest && order.is_lt()) {
            best = value;
        }
    }
    Ok(best)
}

/// Stack for one call: expressions nest, and calls within them.
const CALL_STACK_BYTES: usize = 1 << 20;

/// Calls a function of the user's. An error's position in its body would be taken for one in the calling statement.
pub(crate) fn routine(
    call: &RoutineCall,
    frame: &Frame<'_>,
    ctx: &mut ExecCtx<'_>,
) -> Result<Returned> {
    called(call, frame, ctx).map_err(parser::without_position)
}

/// As [`routine`], for a function that returns one value.
#[inline]
pub(super) fn routine_value(
    call: &RoutineCall,
    frame: &Frame<'_>,
    ctx: &mut ExecCtx<'_>,
) -> Result<Value> {
    match routine(call, frame, ctx)? {
        Returned::One(value) => Ok(value),
        Returned::Set(_) => Err(Error::internal("a set was planned as one value")),
    }
}

fn called(call: &RoutineCall, frame: &Frame<'_>, ctx: &mut ExecCtx<'_>) -> Result<Returned> {
    // DDL earlier in the same statement may have changed what the body was compiled against.
    let replacement = match ctx.state.schema {
        Some(_) => call.def.replacement_in(ctx.catalog())?,
        None => None,
    };
    let def = replacement.as_ref().unwrap_or(&call.def);
    let compiled = def.compiled(ctx.catalog());
    let slots = compiled.as_ref().map_or(0, |made| made.slots());
    let mut args = Pooled::new();
    args.reserve(slots.max(call.args.len()));
    for arg in &call.args {
        match peek(arg, frame) {
            Some(value) => push_copy(&mut args, value),
            None => args.push(eval(arg, frame, ctx)?),
        }
    }
    if call.def.strict && args.iter().any(Value::is_null) {
        return Ok(if call.def.returns.set {
            Returned::Set(Vec::new())
        } else {
            Returned::One(Value::Null)
        });
    }
    if compiled
        .as_ref()
        .is_ok_and(|made| call.computes(made.partition_param()))
    {
        ctx.leave_partition()?;
    }
    enter(def, compiled, args.into_vec(), ctx)
}

/// Runs a function of one statement in the place of its call, whose arguments are the parameters of
/// `frame` in their order. None if the function needs [`routine`].
#[inline]
pub(super) fn inlined_rows(
    call: &RoutineCall,
    frame: &Frame<'_>,
    ctx: &mut ExecCtx<'_>,
) -> Option<Result<Rows>> {
    let def = &call.def;
    if def.strict || def.options.is_recorded || ctx.state.schema.is_some() || ctx.depth > 0 {
        return None;
    }
    let compiled = def.compiled(ctx.catalog()).ok()?;
    let rows = compiled.run_in_place(def, ctx, frame.params)?;
    Some(rows.map_err(parser::without_position))
}

/// Calls a trigger's function or its condition.
pub(super) fn call_function(
    def: &Arc<FunctionDef>,
    args: Vec<Value>,
    ctx: &mut ExecCtx<'_>,
) -> Result<Returned> {
    let replacement = match ctx.state.schema {
        Some(_) => def.replacement_in(ctx.catalog())?,
        None => None,
    };
    let def = replacement.as_ref().unwrap_or(def);
    let compiled = def.compiled(ctx.catalog());
    enter(def, compiled, args, ctx)
}

#[inline(always)]
fn enter(
    def: &Arc<FunctionDef>,
    compiled: Result<&Arc<dyn Procedure>>,
    args: Vec<Value>,
    ctx: &mut ExecCtx<'_>,
) -> Result<Returned> {
    ctx.step()?;
    if ctx.depth >= super::CALL_DEPTH_MAX {
        return Err(Error::new(
            sqlstate::STATEMENT_TOO_COMPLEX,
            format!(
                "stack depth limit exceeded: more than {} nested function calls",
                super::CALL_DEPTH_MAX
            ),
        ));
    }
    if def.options.is_recorded && ctx.depth == 0 && ctx.committed.branch.is_none() {
        return super::replay::record(def, compiled?, args, ctx);
    }
    invoke(def, compiled?, args, ctx)
}

/// Runs a function's body with its role and settings.
#[inline]
pub fn invoke(
    def: &Arc<FunctionDef>,
    compiled: &Arc<dyn Procedure>,
    args: Vec<Value>,
    ctx: &mut ExecCtx<'_>,
) -> Result<Returned> {
    within(def, ctx, |ctx| compiled.call(ctx, args))
}

/// Runs `body` as the body of a function.
#[inline(always)]
pub(super) fn within<'c, T>(
    def: &Arc<FunctionDef>,
    ctx: &mut ExecCtx<'c>,
    body: impl FnOnce(&mut ExecCtx<'c>) -> Result<T>,
) -> Result<T> {
    if ctx.depth == 0 {
        ctx.procedure = def.meta.oid;
    }
    ctx.depth += 1;
    let is_definer = def.options.security_definer;
    let outer_definer = is_definer.then(|| ctx.definer.replace(Arc::clone(def)));
    let clauses = &def.options.settings;
    let overridden =
        (!clauses.is_empty()).then(|| Overridden::enter(&mut ctx.env.context, clauses));
    let was_essential = ctx.is_essential;
    ctx.is_essential |= overridden.is_some() && super::capture::is_essential(def, ctx);
    // Only a stable function shares the snapshot of the statement that calls it.
    let view = ctx.snapshots.view;
    if def.options.volatility == Volatility::Volatile {
        ctx.snapshots.view = None;
    }
    let sets_lock_timeout = overridden
        .as_ref()
        .is_some_and(|set| set.has("lock_timeout"));
    let call = || {
        if sets_lock_timeout {
            ctx.env
                .budget
                .follow_lock_timeout(ctx.env.context.as_deref(), ctx.store.kind().takes_locks())?;
        }
        body(ctx)
    };
    let returned = stacker::maybe_grow(CALL_STACK_BYTES, 4 * CALL_STACK_BYTES, call);
    ctx.snapshots.view = view;
    ctx.is_essential = was_essential;
    if let Some(overridden) = overridden {
        overridden.leave(&mut ctx.env.context);
        if sets_lock_timeout {
            ctx.env
                .budget
                .restore_lock_timeout(ctx.env.context.as_deref());
        }
    }
    if let Some(outer) = outer_definer {
        ctx.definer = outer;
    }
    ctx.depth -= 1;
    if ctx.depth == 0 {
        ctx.procedure = 0;
    }
    returned
}
