//! Integer arithmetic and casts on machine words. A result that does not fit is left to the general
//! function, which raises the error.

use std::sync::Arc;

use super::scalar::{Closure, DEPTH_MAX, Scalar};
use crate::cast::{CastContext, cast};
use crate::exec::eval::built_in;
use crate::exec::{ExecCtx, Frame};
use crate::functions::Function;
use crate::plan::Expr;
use crate::{DataType, Value};
use kernel_base::error::Result;

/// An expression of the type `smallint`, `integer` or `bigint`.
pub(super) enum Integer {
    Const(i64),
    Operation(Closure<Option<i64>>),
    Other(Box<Scalar>),
}

impl Integer {
    /// None unless `expr` is an arithmetic operator on integers or a cast between them.
    pub fn operation(expr: &Expr, depth: usize) -> Option<Self> {
        let closure = match expr {
            _ if depth >= DEPTH_MAX => return None,
            Expr::Function { function, args } => {
                let ([left, right], true) = (&args[..], is_word(function.ret)) else {
                    return None;
                };
                let parts = || (Self::of(left, depth + 1), Self::of(right, depth + 1));
                match function.name {
                    _ if function.args != [function.ret; 2] => return None,
                    "+" => binary(function, parts(), i64::checked_add),
                    "-" => binary(function, parts(), i64::checked_sub),
                    "*" => binary(function, parts(), i64::checked_mul),
                    "/" => binary(function, parts(), i64::checked_div),
                    "%" => binary(function, parts(), i64::checked_rem),
                    "&" => binary(function, parts(), |a, b| Some(a & b)),
                    "|" => binary(function, parts(), |a, b| Some(a | b)),
                    "#" => binary(function, parts(), |a, b| Some(a ^ b)),
                    _ => return None,
                }
            }
            Expr::Cast {
                expr,
                to,
                keeps_slot: true,
                max_len: None,
                ..
            } if is_word(*to) => converted(Self::of(expr, depth + 1), *to),
            _ => return None,
        };
        Some(Self::Operation(closure))
    }

    fn of(expr: &Expr, depth: usize) -> Self {
        if let Expr::Coalesce(list) = expr
            && let [value, Expr::Const(otherwise)] = &list[..]
            && let Some(otherwise) = otherwise.as_int().filter(|_| depth < DEPTH_MAX)
        {
            let value = Self::of(value, depth + 1);
            return Self::Operation(Box::new(move |frame, ctx| {
                Ok(value.word(frame, ctx)?.or(Some(otherwise)))
            }));
        }
        match Scalar::at(expr, depth) {
            Scalar::Integer(_, integer) => integer,
            Scalar::Const(value) if value.as_int().is_some() => {
                Self::Const(value.as_int().unwrap_or_default())
            }
            other => Self::Other(Box::new(other)),
        }
    }

    /// None is NULL.
    #[inline(always)]
    fn word(&self, frame: &Frame<'_>, ctx: &mut ExecCtx<'_>) -> Result<Option<i64>> {
        match self {
            Self::Const(word) => Ok(Some(*word)),
            Self::Operation(compute) => compute(frame, ctx),
            Self::Other(scalar) => match scalar.peek(frame) {
                Some(value) => Ok(value.as_int()),
                None => computed_word(scalar, frame, ctx),
            },
        }
    }

    #[inline]
    pub fn value(&self, to: DataType, frame: &Frame<'_>, ctx: &mut ExecCtx<'_>) -> Result<Value> {
        Ok((self.word(frame, ctx)?).map_or(Value::Null, |word| typed(word, to)))
    }
}

fn computed_word(scalar: &Scalar, frame: &Frame<'_>, ctx: &mut ExecCtx<'_>) -> Result<Option<i64>> {
    Ok(scalar.value(frame, ctx)?.as_int())
}

fn is_word(data_type: DataType) -> bool {
    matches!(data_type, DataType::Int2 | DataType::Int4 | DataType::Int8)
}

fn range(data_type: DataType) -> std::ops::RangeInclusive<i64> {
    match data_type {
        DataType::Int2 => i16::MIN.into()..=i16::MAX.into(),
        DataType::Int4 => i32::MIN.into()..=i32::MAX.into(),
        _ => i64::MIN..=i64::MAX,
    }
}

/// `word` is in the range of `data_type`.
#[inline]
fn typed(word: i64, data_type: DataType) -> Value {
    match data_type {
        DataType::Int2 => Value::Int2(word as i16),
        DataType::Int4 => Value::Int4(word as i32),
        _ => Value::Int8(word),
    }
}

fn binary(
    function: &Arc<Function>,
    (left, right): (Integer, Integer),
    operate: impl Fn(i64, i64) -> Option<i64> + Send + Sync + 'static,
) -> Closure<Option<i64>> {
    let (function, range) = (Arc::clone(function), range(function.ret));
    Box::new(move |frame, ctx| {
        let (Some(a), Some(b)) = (left.word(frame, ctx)?, right.word(frame, ctx)?) else {
            return Ok(None);
        };
        match operate(a, b).filter(|word| range.contains(word)) {
            None => exceptional(&function, [a, b], ctx),
            word => Ok(word),
        }
    })
}

#[cold]
fn exceptional(function: &Function, words: [i64; 2], ctx: &mut ExecCtx<'_>) -> Result<Option<i64>> {
    let args = words.map(|word| typed(word, function.ret));
    Ok(built_in(function, &args, ctx)?.as_int())
}

fn converted(from: Integer, to: DataType) -> Closure<Option<i64>> {
    let range = range(to);
    Box::new(move |frame, ctx| match from.word(frame, ctx)? {
        Some(word) if !range.contains(&word) => {
            Ok(cast(&Value::Int8(word), to, CastContext::Explicit)?.as_int())
        }
        word => Ok(word),
    })
}
