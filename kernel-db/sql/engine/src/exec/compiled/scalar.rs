//! Expressions as closures. A node without a compiled form is passed to the general evaluator.

use std::sync::Arc;

use super::integer::Integer;
use super::{Compiler, take};
use crate::compare::sql_compare;
use crate::exec::arena::Pooled;
use crate::exec::eval::{built_in, eval, kept, more_than_one_row, no_value, routine_value};
use crate::exec::truth::{as_truth, holds, is_null, truth};
use crate::exec::{ExecCtx, Frame, cost};
use crate::functions::Function;
use crate::plan::{CompareOp, Expr, Query, SubqueryKind};
use crate::{DataType, Value};
use kernel_base::error::Result;

pub(super) type Closure<T> = Box<dyn Fn(&Frame<'_>, &mut ExecCtx<'_>) -> Result<T> + Send + Sync>;

/// Deeper nodes are left to the general evaluator, which bounds the compiler's stack.
pub(super) const DEPTH_MAX: usize = 24;

#[repr(u8)]
pub(super) enum Scalar {
    Const(Value),
    Param(usize),
    Column(usize),
    /// An integer of this type, computed without intermediate values.
    Integer(DataType, Integer),
    /// None is SQL's unknown.
    Test(Closure<Option<bool>>),
    Computed(Closure<Value>),
}

/// Binds `$name` to a reference to the scalar's value.
macro_rules! value {
    ($name:ident, $scalar:expr, $frame:expr, $ctx:expr) => {
        let made;
        let $name: &Value = match $scalar.peek($frame) {
            Some(value) => value,
            None => {
                made = $scalar.compute($frame, $ctx)?;
                &made
            }
        };
    };
}

impl Scalar {
    pub fn compile(expr: &Expr) -> Self {
        Self::at(expr, 0)
    }

    /// `depth`: how many nodes are above `expr`.
    pub fn at(expr: &Expr, depth: usize) -> Self {
        let child = |expr: &Expr| Self::at(expr, depth + 1);
        let children = |list: &[Expr]| list.iter().map(child).collect::<Vec<_>>();
        match expr {
            Expr::Const(value) => Self::Const(value.clone()),
            Expr::Param(slot) => Self::Param(*slot),
            Expr::Column(slot) => Self::Column(*slot),
            _ if depth >= DEPTH_MAX => general(expr),
            Expr::Function { function, args } if function.name == "now" && args.is_empty() => {
                computed(|_, ctx| Ok(Value::Timestamptz(ctx.env.wall_us)))
            }
            Expr::Function { function, args } => match Integer::operation(expr, depth) {
                Some(integer) => Self::Integer(function.ret, integer),
                None => call(Arc::clone(function), children(args)),
            },
            Expr::Cast { to, .. } => match Integer::operation(expr, depth) {
                Some(integer) => Self::Integer(*to, integer),
                None => general(expr),
            },
            Expr::Compare { op, left, right } => comparison(*op, child(left), child(right)),
            Expr::And(list) => connective(children(list), false),
            Expr::Or(list) => connective(children(list), true),
            Expr::Not(inner) => {
                let inner = child(inner);
                test(move |frame, ctx| Ok(inner.truth(frame, ctx)?.map(|truth| !truth)))
            }
            Expr::IsNull { expr, negated } => {
                let (inner, negated) = (child(expr), *negated);
                test(move |frame, ctx| {
                    value!(value, inner, frame, ctx);
                    Ok(Some(is_null(value, negated)))
                })
            }
            Expr::IsBool {
                expr,
                want,
                negated,
            } => {
                let inner = child(expr);
                let want = Some(*want);
                let negated = *negated;
                test(move |frame, ctx| Ok(Some((inner.truth(frame, ctx)? == want) != negated)))
            }
            Expr::Routine(call) => {
                let call = call.clone();
                computed(move |frame, ctx| routine_value(&call, frame, ctx))
            }
            Expr::Case { whens, otherwise } => case(
                (whens.iter().map(|(when, then)| (child(when), child(then)))).collect(),
                otherwise.as_deref().map_or(Self::Const(Value::Null), child),
            ),
            Expr::Coalesce(list) => coalesce(children(list)),
            Expr::Subquery { kind, query, once } => {
                subquery(expr, kind, query, *once).unwrap_or_else(|| general(expr))
            }
            _ => general(expr),
        }
    }

    /// The value, if it needs no computing.
    #[inline]
    pub fn peek<'v>(&'v self, frame: &Frame<'v>) -> Option<&'v Value> {
        match self {
            Self::Const(value) => Some(value),
            Self::Param(slot) => frame.params.get(*slot),
            Self::Column(slot) => frame.row.get(*slot),
            _ => None,
        }
    }

    #[inline]
    pub fn value(&self, frame: &Frame<'_>, ctx: &mut ExecCtx<'_>) -> Result<Value> {
        match self.peek(frame) {
            Some(value) => Ok(value.clone()),
            None => self.compute(frame, ctx),
        }
    }

    /// The value that `peek` does not give.
    #[inline(always)]
    fn compute(&self, frame: &Frame<'_>, ctx: &mut ExecCtx<'_>) -> Result<Value> {
        match self {
            Self::Computed(compute) => compute(frame, ctx),
            _ => self.compute_any(frame, ctx),
        }
    }

    fn compute_any(&self, frame: &Frame<'_>, ctx: &mut ExecCtx<'_>) -> Result<Value> {
        match self {
            Self::Integer(data_type, integer) => integer.value(*data_type, frame, ctx),
            Self::Test(test) => Ok(test(frame, ctx)?.map_or(Value::Null, Value::Bool)),
            Self::Computed(compute) => compute(frame, ctx),
            Self::Const(value) => Ok(value.clone()),
            Self::Param(slot) => Err(no_value(&Expr::Param(*slot))),
            Self::Column(slot) => Err(no_value(&Expr::Column(*slot))),
        }
    }

    #[inline]
    pub fn truth(&self, frame: &Frame<'_>, ctx: &mut ExecCtx<'_>) -> Result<Option<bool>> {
        if let Self::Test(test) = self {
            return test(frame, ctx);
        }
        value!(value, self, frame, ctx);
        as_truth(value)
    }
}

/// Appends the values of `list` to `out`.
#[inline]
pub(super) fn extend(
    out: &mut Vec<Value>,
    list: &[Scalar],
    frame: &Frame<'_>,
    ctx: &mut ExecCtx<'_>,
) -> Result<()> {
    for scalar in list {
        match scalar.peek(frame) {
            Some(value) => push_copy(out, value),
            None => out.push(scalar.compute(frame, ctx)?),
        }
    }
    Ok(())
}

/// Appends a copy of `value`. The most common values are written in place.
#[inline(always)]
pub fn push_copy(out: &mut Vec<Value>, value: &Value) {
    if out.len() == out.capacity() {
        return out.push(value.clone());
    }
    // No arm needs to grow the vector, so none builds its value on the stack.
    match value {
        Value::Int8(int) => out.push(Value::Int8(*int)),
        Value::Int4(int) => out.push(Value::Int4(*int)),
        Value::Null => out.push(Value::Null),
        Value::Bool(truth) => out.push(Value::Bool(*truth)),
        Value::Timestamptz(time) => out.push(Value::Timestamptz(*time)),
        Value::Bytea(bytes) => out.push(Value::Bytea(bytes.clone())),
        _ => out.push(value.clone()),
    }
}

/// True if every condition is true. Evaluation ends at the first one that is not.
#[inline(always)]
pub(super) fn all_hold(list: &[Scalar], frame: &Frame<'_>, ctx: &mut ExecCtx<'_>) -> Result<bool> {
    match list {
        [] => Ok(true),
        _ => test_all(list, frame, ctx),
    }
}

fn test_all(list: &[Scalar], frame: &Frame<'_>, ctx: &mut ExecCtx<'_>) -> Result<bool> {
    for condition in list {
        if condition.truth(frame, ctx)? != Some(true) {
            return Ok(false);
        }
    }
    Ok(true)
}

/// True if evaluating `expr` may cache a result for the rest of its statement.
pub(super) fn keeps_state(expr: &Expr) -> bool {
    let mut found = false;
    expr.walk(&mut |e| found |= matches!(e, Expr::Subquery { .. } | Expr::In(_) | Expr::Any(_)));
    found
}

fn test(
    test: impl Fn(&Frame<'_>, &mut ExecCtx<'_>) -> Result<Option<bool>> + Send + Sync + 'static,
) -> Scalar {
    Scalar::Test(Box::new(test))
}

fn computed(
    compute: impl Fn(&Frame<'_>, &mut ExecCtx<'_>) -> Result<Value> + Send + Sync + 'static,
) -> Scalar {
    Scalar::Computed(Box::new(compute))
}

fn general(expr: &Expr) -> Scalar {
    let own = expr.clone();
    match expr {
        Expr::In(_) | Expr::Any(_) | Expr::Like { .. } => {
            test(move |frame, ctx| truth(&own, frame, ctx))
        }
        _ => computed(move |frame, ctx| eval(&own, frame, ctx)),
    }
}

fn call(function: Arc<Function>, args: Vec<Scalar>) -> Scalar {
    computed(move |frame, ctx| match &args[..] {
        [] => built_in(&function, &[], ctx),
        [only] => {
            value!(value, only, frame, ctx);
            built_in(&function, std::slice::from_ref(value), ctx)
        }
        [left, right] => {
            let pair = [left.value(frame, ctx)?, right.value(frame, ctx)?];
            built_in(&function, &pair, ctx)
        }
        args => {
            let mut values = Pooled::new();
            extend(&mut values, args, frame, ctx)?;
            built_in(&function, &values, ctx)
        }
    })
}

fn comparison(op: CompareOp, left: Scalar, right: Scalar) -> Scalar {
    test(move |frame, ctx| {
        value!(left, left, frame, ctx);
        value!(right, right, frame, ctx);
        let order = match (left, right) {
            (Value::Int4(left), Value::Int4(right)) => Some(left.cmp(right)),
            (Value::Int8(left), Value::Int8(right)) => Some(left.cmp(right)),
            _ => {
                ctx.steps(cost::of_comparison(left, right))?;
                sql_compare(left, right)
            }
        };
        Ok(order.map(|order| holds(op, order)))
    })
}

/// AND, which false decides, or OR, which true decides.
fn connective(list: Vec<Scalar>, decisive: bool) -> Scalar {
    test(move |frame, ctx| {
        let mut result = Some(!decisive);
        for condition in &list {
            match condition.truth(frame, ctx)? {
                None => result = None,
                Some(truth) if truth == decisive => return Ok(Some(decisive)),
                Some(_) => {}
            }
        }
        Ok(result)
    })
}

fn case(arms: Vec<(Scalar, Scalar)>, otherwise: Scalar) -> Scalar {
    computed(move |frame, ctx| {
        for (when, then) in &arms {
            if when.truth(frame, ctx)? == Some(true) {
                return then.value(frame, ctx);
            }
        }
        otherwise.value(frame, ctx)
    })
}

fn coalesce(list: Vec<Scalar>) -> Scalar {
    computed(move |frame, ctx| {
        for item in &list {
            let value = item.value(frame, ctx);
            if !matches!(value, Ok(Value::Null)) {
                return value;
            }
        }
        Ok(Value::Null)
    })
}

/// EXISTS, or a subquery of one column, if its query compiles and has no subquery of its own.
fn subquery(expr: &Expr, kind: &SubqueryKind, query: &Query, once: bool) -> Option<Scalar> {
    let is_exists = match kind {
        SubqueryKind::Exists => true,
        SubqueryKind::Scalar if query.columns.len() == 1 => false,
        _ => return None,
    };
    let mut is_nested = false;
    query.inner_queries(&mut |_| is_nested = true);
    let select = (!is_nested).then(|| Compiler::default().select(query))??;
    let expr = expr.clone();
    Some(computed(move |frame, ctx| match &expr {
        // The caller's statement may have a state by now, which only the general executor respects.
        Expr::Subquery { query, .. } if select.can_run(ctx) && ctx.statement.is_none() => {
            kept(query, once, ctx, |ctx| {
                let mut rows =
                    select.run(query, &frame.inner(), ctx, 2 - usize::from(is_exists))?;
                match rows.len() {
                    found if is_exists => Ok(Value::Bool(found > 0)),
                    0 => Ok(Value::Null),
                    1 => Ok(take(&mut rows.first()[0])),
                    _ => Err(more_than_one_row()),
                }
            })
        }
        expr => eval(expr, frame, ctx),
    }))
}
