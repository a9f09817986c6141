//! Functions of numbers. The transcendental ones compute in double precision; PostgreSQL's numeric versions of exp, ln, log
//! and power are left out, and numerics are cast.

use std::cmp::Ordering;
use std::sync::Arc;

use bigdecimal::num_traits::Zero;

use super::arithmetic::{self, checked_float, division_by_zero, out_of_range};
use super::overload::{Overload, f};
use super::{Args, FnCtx, mismatch};
use crate::DataType::{Float4, Float8, Int2, Int4, Int8, Numeric};
use crate::{Value, numeric};
use kernel_base::error::{Error, Result};

#[rustfmt::skip]
pub(super) static FUNCTIONS: &[Overload] = &[
    f("abs", &[Int2], Int2, abs),
    f("abs", &[Int4], Int4, abs),
    f("abs", &[Int8], Int8, abs),
    f("abs", &[Numeric], Numeric, abs),
    f("abs", &[Float4], Float4, abs),
    f("abs", &[Float8], Float8, abs),
    f("ceil", &[Numeric], Numeric, ceil),
    f("ceil", &[Float8], Float8, ceil),
    f("ceiling", &[Numeric], Numeric, ceil),
    f("ceiling", &[Float8], Float8, ceil),
    f("floor", &[Numeric], Numeric, floor),
    f("floor", &[Float8], Float8, floor),
    f("round", &[Numeric], Numeric, round),
    f("round", &[Float8], Float8, round),
    f("round", &[Numeric, Int4], Numeric, round),
    f("trunc", &[Numeric], Numeric, trunc),
    f("trunc", &[Float8], Float8, trunc),
    f("trunc", &[Numeric, Int4], Numeric, trunc),
    f("sign", &[Numeric], Numeric, sign),
    f("sign", &[Float8], Float8, sign),
    f("sqrt", &[Numeric], Numeric, sqrt),
    f("sqrt", &[Float8], Float8, sqrt),
    f("power", &[Float8, Float8], Float8, power),
    f("pow", &[Float8, Float8], Float8, power),
    f("exp", &[Float8], Float8, exp),
    f("ln", &[Float8], Float8, ln),
    f("log", &[Float8], Float8, log10),
    f("log10", &[Float8], Float8, log10),
    f("pi", &[], Float8, pi),
    f("div", &[Numeric, Numeric], Numeric, div),
    f("mod", &[Int2, Int2], Int2, arithmetic::int2_modulo),
    f("mod", &[Int4, Int4], Int4, arithmetic::int4_modulo),
    f("mod", &[Int8, Int8], Int8, arithmetic::int8_modulo),
    f("mod", &[Numeric, Numeric], Numeric, arithmetic::numeric_modulo),
    f("random", &[], Float8, random).volatile(),
];

pub(super) fn abs(args: &[Value], _: &mut FnCtx<'_>) -> Result<Value> {
    let result = match args {
        [Value::Int2(a)] => a.checked_abs().map(Value::Int2),
        [Value::Int4(a)] => a.checked_abs().map(Value::Int4),
        [Value::Int8(a)] => a.checked_abs().map(Value::Int8),
        [Value::Float4(a)] => Some(Value::Float4(a.abs())),
        [Value::Float8(a)] => Some(Value::Float8(a.abs())),
        [Value::NonFinite(a)] => Some(Value::NonFinite(a.abs())),
        [Value::Numeric(a)] => Some(Value::Numeric(Arc::new(numeric::abs(a)))),
        _ => return Err(mismatch(args)),
    };
    result.ok_or_else(|| out_of_range(args[0].data_type()))
}

fn ceil(args: &[Value], _: &mut FnCtx<'_>) -> Result<Value> {
    match args {
        [Value::Float8(a)] => Ok(Value::Float8(a.ceil())),
        [Value::NonFinite(_), ..] => Ok(args[0].clone()),
        [Value::Numeric(a)] => Ok(Value::numeric(numeric::ceil(a)?)),
        _ => Err(mismatch(args)),
    }
}

fn floor(args: &[Value], _: &mut FnCtx<'_>) -> Result<Value> {
    match args {
        [Value::Float8(a)] => Ok(Value::Float8(a.floor())),
        [Value::NonFinite(_), ..] => Ok(args[0].clone()),
        [Value::Numeric(a)] => Ok(Value::numeric(numeric::floor(a)?)),
        _ => Err(mismatch(args)),
    }
}

fn round(args: &[Value], _: &mut FnCtx<'_>) -> Result<Value> {
    match args {
        [Value::Float8(a)] => Ok(Value::Float8(a.round_ties_even())),
        [Value::NonFinite(_), ..] => Ok(args[0].clone()),
        [Value::Numeric(a)] => Ok(Value::numeric(numeric::round(a, 0)?)),
        [Value::Numeric(a), Value::Int4(scale)] => {
            Ok(Value::numeric(numeric::round(a, i64::from(*scale))?))
        }
        _ => Err(mismatch(args)),
    }
}

fn trunc(args: &[Value], _: &mut FnCtx<'_>) -> Result<Value> {
    match args {
        [Value::Float8(a)] => Ok(Value::Float8(a.trunc())),
        [Value::NonFinite(_), ..] => Ok(args[0].clone()),
        [Value::Numeric(a)] => Ok(Value::numeric(numeric::truncate(a, 0)?)),
        [Value::Numeric(a), Value::Int4(scale)] => {
            Ok(Value::numeric(numeric::truncate(a, i64::from(*scale))?))
        }
        _ => Err(mismatch(args)),
    }
}

fn sign(args: &[Value], _: &mut FnCtx<'_>) -> Result<Value> {
    match args {
        [Value::Float8(a)] => Ok(Value::Float8(match a.partial_cmp(&0.0) {
            Some(Ordering::Greater) => 1.0,
            Some(Ordering::Less) => -1.0,
            // NaN too.
            _ => 0.0,
        })),
        [Value::Numeric(a)] => Ok(Value::numeric(numeric::sign(a))),
        _ => Err(mismatch(args)),
    }
}

pub(super) fn sqrt(args: &[Value], _: &mut FnCtx<'_>) -> Result<Value> {
    match args {
        [Value::Float8(a)] if *a < 0.0 => Err(Error::new(
            "2201F",
            "cannot take square root of a negative number",
        )),
        [Value::Float8(a)] => Ok(Value::Float8(a.sqrt())),
        [Value::Numeric(a)] => Ok(Value::numeric(numeric::sqrt(a)?)),
        _ => Err(mismatch(args)),
    }
}

pub(super) fn power(args: &[Value], _: &mut FnCtx<'_>) -> Result<Value> {
    let (a, b) = (args.float(0)?, args.float(1)?);
    if a == 0.0 && b < 0.0 {
        return Err(Error::new(
            "2201F",
            "zero raised to a negative power is undefined",
        ));
    }
    if a < 0.0 && b.is_finite() && b.fract() != 0.0 {
        let message = "a negative number raised to a non-integer power yields a complex result";
        return Err(Error::new("2201F", message));
    }
    let infinite = a.is_infinite() || b.is_infinite();
    checked_float(a.powf(b), infinite, a == 0.0 || infinite)
}

fn exp(args: &[Value], _: &mut FnCtx<'_>) -> Result<Value> {
    let a = args.float(0)?;
    checked_float(a.exp(), a.is_infinite(), a.is_infinite())
}

fn logarithm(a: f64, function: fn(f64) -> f64) -> Result<Value> {
    if a == 0.0 {
        return Err(Error::new("2201E", "cannot take logarithm of zero"));
    }
    if a < 0.0 {
        return Err(Error::new(
            "2201E",
            "cannot take logarithm of a negative number",
        ));
    }
    Ok(Value::Float8(function(a)))
}

fn ln(args: &[Value], _: &mut FnCtx<'_>) -> Result<Value> {
    logarithm(args.float(0)?, f64::ln)
}

fn log10(args: &[Value], _: &mut FnCtx<'_>) -> Result<Value> {
    logarithm(args.float(0)?, f64::log10)
}

fn pi(_: &[Value], _: &mut FnCtx<'_>) -> Result<Value> {
    Ok(Value::Float8(std::f64::consts::PI))
}

/// div(numeric, numeric): the quotient truncated to an integer.
fn div(args: &[Value], _: &mut FnCtx<'_>) -> Result<Value> {
    let [Value::Numeric(a), Value::Numeric(b)] = args else {
        return Err(mismatch(args));
    };
    if numeric::sign(b).is_zero() {
        return Err(division_by_zero());
    }
    let remainder = numeric::modulo(a, b)?;
    let exact = numeric::subtract(a, &remainder)?;
    Ok(Value::numeric(numeric::truncate(
        &numeric::divide(&exact, b)?,
        0,
    )?))
}

/// 53 random bits: every double of the form n / 2^53 in [0, 1).
fn random(_: &[Value], context: &mut FnCtx<'_>) -> Result<Value> {
    Ok(Value::Float8(
        (context.next_random() >> 11) as f64 / (1_u64 << 53) as f64,
    ))
}
