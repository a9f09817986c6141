//! Arithmetic on numbers: 22003 when a result does not fit, 22012 for a division by zero.

use kernel_sql_types::numeric::Decimal;

use super::{FnCtx, mismatch};
use kernel_base::error::{Error, Result};
use kernel_sql_types::cast::{CastContext, cast, to_float};
use kernel_sql_types::errors::{division_by_zero, float_overflow, float_underflow};
use kernel_sql_types::{DataType, Value, numeric};

pub(super) fn out_of_range(data_type: DataType) -> Error {
    Error::new(
        sqlstate::NUMERIC_VALUE_OUT_OF_RANGE,
        format!("{data_type} out of range"),
    )
}

macro_rules! int_operators {
    ($variant:ident, $add:ident, $subtract:ident, $multiply:ident, $divide:ident, $modulo:ident) => {
        int_operators!(@checked $variant, $add, checked_add);
        int_operators!(@checked $variant, $subtract, checked_sub);
        int_operators!(@checked $variant, $multiply, checked_mul);

        pub(super) fn $divide(args: &[Value], _: &mut FnCtx<'_>) -> Result<Value> {
            match args {
                [Value::$variant(_), Value::$variant(0)] => Err(division_by_zero()),
                [Value::$variant(a), Value::$variant(b)] => a
                    .checked_div(*b)
                    .map(Value::$variant)
                    .ok_or_else(|| out_of_range(DataType::$variant)),
                _ => Err(mismatch(args)),
            }
        }

        pub(super) fn $modulo(args: &[Value], _: &mut FnCtx<'_>) -> Result<Value> {
            match args {
                [Value::$variant(_), Value::$variant(0)] => Err(division_by_zero()),
                // The least integer modulo -1 is 0, though its quotient overflows.
                [Value::$variant(a), Value::$variant(b)] => Ok(Value::$variant(a.wrapping_rem(*b))),
                _ => Err(mismatch(args)),
            }
        }
    };
    (@checked $variant:ident, $name:ident, $method:ident) => {
        #[inline]
        pub(super) fn $name(args: &[Value], _: &mut FnCtx<'_>) -> Result<Value> {
            match args {
                [Value::$variant(a), Value::$variant(b)] => a
                    .$method(*b)
                    .map(Value::$variant)
                    .ok_or_else(|| out_of_range(DataType::$variant)),
                _ => Err(mismatch(args)),
            }
        }
    };
}

int_operators!(
    Int2,
    int2_add,
    int2_subtract,
    int2_multiply,
    int2_divide,
    int2_modulo
);
int_operators!(
    Int4,
    int4_add,
    int4_subtract,
    int4_multiply,
    int4_divide,
    int4_modulo
);
int_operators!(
    Int8,
    int8_add,
    int8_subtract,
    int8_multiply,
    int8_divide,
    int8_modulo
);

/// A result that became infinite, or zero, only by computing is an error.
pub(super) fn checked_float(
    result: f64,
    inputs_infinite: bool,
    may_be_zero: bool,
) -> Result<Value> {
    if result.is_infinite() && !inputs_infinite {
        return Err(float_overflow());
    }
    if result == 0.0 && !may_be_zero {
        return Err(float_underflow());
    }
    Ok(Value::Float8(result))
}

/// Computes with two reals or two doubles. `may_be_zero` tells an exact zero from an underflow.
#[inline]
fn float_operation(
    args: &[Value],
    operation: impl Fn(f64, f64) -> f64,
    may_be_zero: impl Fn(f64, f64) -> bool,
) -> Result<Value> {
    let check = |result, a: f64, b: f64| {
        checked_float(
            result,
            a.is_infinite() || b.is_infinite(),
            may_be_zero(a, b),
        )
    };
    match *args {
        [Value::Float8(a), Value::Float8(b)] => check(operation(a, b), a, b),
        // A double holds enough bits that rounding twice gives the correctly rounded real.
        [Value::Float4(a), Value::Float4(b)] => {
            let result = operation(a.into(), b.into()) as f32;
            check(result.into(), a.into(), b.into()).map(|_| Value::Float4(result))
        }
        _ => Err(mismatch(args)),
    }
}

pub(super) fn float_add(args: &[Value], _: &mut FnCtx<'_>) -> Result<Value> {
    float_operation(args, |a, b| a + b, |_, _| true)
}

pub(super) fn float_subtract(args: &[Value], _: &mut FnCtx<'_>) -> Result<Value> {
    float_operation(args, |a, b| a - b, |_, _| true)
}

pub(super) fn float_multiply(args: &[Value], _: &mut FnCtx<'_>) -> Result<Value> {
    float_operation(args, |a, b| a * b, |a, b| a == 0.0 || b == 0.0)
}

pub(super) fn float_divide(args: &[Value], _: &mut FnCtx<'_>) -> Result<Value> {
    check_divisor(to_float(&args[0]), to_float(&args[1]))?;
    float_operation(args, |a, b| a / b, |a, b| a == 0.0 || b.is_infinite())
}

/// NaN divided by zero is NaN.
fn check_divisor(dividend: Option<f64>, divisor: Option<f64>) -> Result<()> {
    match divisor == Some(0.0) && !dividend.is_some_and(f64::is_nan) {
        true => Err(division_by_zero()),
        false => Ok(()),
    }
}

/// What matters of a numeric beside NaN or an infinity: of a finite one, only its sign.
pub(super) fn sign_or_special(value: &Value) -> Option<f64> {
    match value {
        Value::NonFinite(number) => Some(*number),
        Value::Numeric(number) => Some(number.signum().into()),
        _ => None,
    }
}

/// `special` computes the result if an operand is NaN or infinite.
fn numeric_operation(
    args: &[Value],
    exact: fn(&Decimal, &Decimal) -> Result<Decimal>,
    special: fn(f64, f64) -> Result<f64>,
) -> Result<Value> {
    if let [Value::Numeric(a), Value::Numeric(b)] = args {
        return Ok(Value::numeric(exact(a, b)?));
    }
    match (sign_or_special(&args[0]), sign_or_special(&args[1])) {
        (Some(a), Some(b)) => cast(
            &special(a, b)?.into(),
            DataType::Numeric,
            CastContext::Explicit,
        ),
        _ => Err(mismatch(args)),
    }
}

pub(super) fn numeric_add(args: &[Value], _: &mut FnCtx<'_>) -> Result<Value> {
    numeric_operation(args, numeric::add, |a, b| Ok(a + b))
}

pub(super) fn numeric_subtract(args: &[Value], _: &mut FnCtx<'_>) -> Result<Value> {
    numeric_operation(args, numeric::subtract, |a, b| Ok(a - b))
}

pub(super) fn numeric_multiply(args: &[Value], _: &mut FnCtx<'_>) -> Result<Value> {
    numeric_operation(args, numeric::multiply, |a, b| Ok(a * b))
}

pub(super) fn numeric_divide(args: &[Value], _: &mut FnCtx<'_>) -> Result<Value> {
    numeric_operation(args, numeric::divide, |a, b| {
        check_divisor(Some(a), Some(b)).map(|()| a / b)
    })
}

pub(super) fn numeric_modulo(args: &[Value], _: &mut FnCtx<'_>) -> Result<Value> {
    if let [Value::Numeric(_), Value::NonFinite(divisor)] = args
        && divisor.is_infinite()
    {
        return Ok(args[0].clone());
    }
    numeric_operation(args, numeric::modulo, |a, b| {
        check_divisor(Some(a), Some(b)).map(|()| f64::NAN)
    })
}

pub(super) fn plus(args: &[Value], _: &mut FnCtx<'_>) -> Result<Value> {
    args.first().cloned().ok_or_else(|| mismatch(args))
}

pub(super) fn negate(args: &[Value], _: &mut FnCtx<'_>) -> Result<Value> {
    let negated = match args {
        [Value::Int2(a)] => a.checked_neg().map(Value::Int2),
        [Value::Int4(a)] => a.checked_neg().map(Value::Int4),
        [Value::Int8(a)] => a.checked_neg().map(Value::Int8),
        [Value::Float4(a)] => Some(Value::Float4(-a)),
        [Value::Float8(a)] => Some(Value::Float8(-a)),
        [Value::NonFinite(a)] => Some(Value::NonFinite(-a)),
        [Value::Numeric(a)] => Some(Value::Numeric(numeric::negate(a))),
        _ => return Err(mismatch(args)),
    };
    negated.ok_or_else(|| out_of_range(args[0].data_type()))
}

macro_rules! bit_operators {
    ($($name:ident = $operator:tt),*) => {
        $(pub(super) fn $name(args: &[Value], _: &mut FnCtx<'_>) -> Result<Value> {
            match args {
                [Value::Int2(a), Value::Int2(b)] => Ok(Value::Int2(a $operator b)),
                [Value::Int4(a), Value::Int4(b)] => Ok(Value::Int4(a $operator b)),
                [Value::Int8(a), Value::Int8(b)] => Ok(Value::Int8(a $operator b)),
                _ => Err(mismatch(args)),
            }
        })*
    };
}

bit_operators!(bit_and = &, bit_or = |, bit_xor = ^);

pub(super) fn bit_not(args: &[Value], _: &mut FnCtx<'_>) -> Result<Value> {
    match args {
        [Value::Int2(a)] => Ok(Value::Int2(!a)),
        [Value::Int4(a)] => Ok(Value::Int4(!a)),
        [Value::Int8(a)] => Ok(Value::Int8(!a)),
        _ => Err(mismatch(args)),
    }
}

/// The count is taken modulo the width, as the processors PostgreSQL runs on do; int2 is shifted as an int.
pub(super) fn shift_left(args: &[Value], _: &mut FnCtx<'_>) -> Result<Value> {
    match args {
        [Value::Int2(a), Value::Int4(b)] => {
            Ok(Value::Int2(i32::from(*a).wrapping_shl(*b as u32) as i16))
        }
        [Value::Int4(a), Value::Int4(b)] => Ok(Value::Int4(a.wrapping_shl(*b as u32))),
        [Value::Int8(a), Value::Int4(b)] => Ok(Value::Int8(a.wrapping_shl(*b as u32))),
        _ => Err(mismatch(args)),
    }
}

pub(super) fn shift_right(args: &[Value], _: &mut FnCtx<'_>) -> Result<Value> {
    match args {
        [Value::Int2(a), Value::Int4(b)] => {
            Ok(Value::Int2(i32::from(*a).wrapping_shr(*b as u32) as i16))
        }
        [Value::Int4(a), Value::Int4(b)] => Ok(Value::Int4(a.wrapping_shr(*b as u32))),
        [Value::Int8(a), Value::Int4(b)] => Ok(Value::Int8(a.wrapping_shr(*b as u32))),
        _ => Err(mismatch(args)),
    }
}
