//! Functions of numbers: rounding, roots, powers and logarithms. Numerics stay exact.

use std::cmp::Ordering;

use bigdecimal::num_bigint::BigInt;
use bigdecimal::num_traits::{One, Signed, Zero};
use kernel_sql_types::numeric::Decimal;

use super::arithmetic::{self, checked_float, out_of_range, sign_or_special};
use super::overload::{ANY_COMPATIBLE, ANY_COMPATIBLE_ARRAY, Overload, f};
use super::{Args, FnCtx, mismatch};
use kernel_base::error::{Error, Result};
use kernel_sql_types::DataType::{Float4, Float8, Int2, Int4, Int8, Numeric};
use kernel_sql_types::cast::{CastContext, cast};
use kernel_sql_types::compare::compare;
use kernel_sql_types::errors::{
    complex_power, negative_power_of_zero, no_logarithm, numeric_overflow, root_of_negative,
};
use kernel_sql_types::{Value, array, numeric};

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
    f("cbrt", &[Float8], Float8, |args, _| Ok(args.float(0)?.cbrt().into())),
    f("||/", &[Float8], Float8, |args, _| Ok(args.float(0)?.cbrt().into())),
    f("power", &[Float8, Float8], Float8, power),
    f("power", &[Numeric, Numeric], Numeric, power),
    f("pow", &[Float8, Float8], Float8, power),
    f("pow", &[Numeric, Numeric], Numeric, power),
    f("^", &[Numeric, Numeric], Numeric, power),
    f("exp", &[Float8], Float8, exp),
    f("exp", &[Numeric], Numeric, exp),
    f("ln", &[Float8], Float8, ln),
    f("ln", &[Numeric], Numeric, ln),
    f("log", &[Float8], Float8, log10),
    f("log", &[Numeric], Numeric, log10),
    f("log10", &[Float8], Float8, log10),
    f("log10", &[Numeric], Numeric, log10),
    f("log", &[Numeric, Numeric], Numeric, log),
    f("div", &[Numeric, Numeric], Numeric, div),
    f("mod", &[Int2, Int2], Int2, arithmetic::int2_modulo),
    f("mod", &[Int4, Int4], Int4, arithmetic::int4_modulo),
    f("mod", &[Int8, Int8], Int8, arithmetic::int8_modulo),
    f("mod", &[Numeric, Numeric], Numeric, arithmetic::numeric_modulo),
    f("gcd", &[Int4, Int4], Int4, |args, context| divisors(args, context, gcd)),
    f("gcd", &[Int8, Int8], Int8, |args, context| divisors(args, context, gcd)),
    f("gcd", &[Numeric, Numeric], Numeric, |args, context| divisors(args, context, gcd)),
    f("lcm", &[Int4, Int4], Int4, |args, context| divisors(args, context, lcm)),
    f("lcm", &[Int8, Int8], Int8, |args, context| divisors(args, context, lcm)),
    f("lcm", &[Numeric, Numeric], Numeric, |args, context| divisors(args, context, lcm)),
    f("factorial", &[Int8], Numeric, factorial),
    f("scale", &[Numeric], Int4, |args, _| Ok(scale(args, Decimal::scale))),
    f("min_scale", &[Numeric], Int4, |args, _| Ok(scale(args, min_scale))),
    f("trim_scale", &[Numeric], Numeric, trim_scale),
    f("width_bucket", &[Float8, Float8, Float8, Int4], Int4, width_bucket),
    f("width_bucket", &[Numeric, Numeric, Numeric, Int4], Int4, width_bucket),
    f("width_bucket", &[ANY_COMPATIBLE, ANY_COMPATIBLE_ARRAY], Int4, threshold_bucket),
    f("random", &[], Float8, random).volatile(),
];

/// The largest number whose factorial is a numeric.
const FACTORIAL_MAX: i64 = 32_177;
/// Euclid's algorithm takes a division per digit. This many bits take a few milliseconds.
const GCD_BITS_MAX: u64 = 40_000;

/// Applies a function of one double or one numeric. NaN and the infinities of a numeric follow the
/// rules of doubles.
fn unary(
    args: &[Value],
    float: impl Fn(f64) -> Result<Value>,
    exact: impl Fn(&Decimal) -> Result<Decimal>,
) -> Result<Value> {
    match args.first() {
        Some(Value::Float8(number)) => float(*number),
        Some(Value::Numeric(number)) => exact(number).map(Value::numeric),
        Some(Value::NonFinite(number)) => to_numeric(&float(*number)?),
        _ => Err(mismatch(args)),
    }
}

fn to_numeric(number: &Value) -> Result<Value> {
    cast(number, Numeric, CastContext::Explicit)
}

pub(super) fn abs(args: &[Value], _: &mut FnCtx<'_>) -> Result<Value> {
    let result = match args {
        [Value::Int2(a)] => a.checked_abs().map(Value::Int2),
        [Value::Int4(a)] => a.checked_abs().map(Value::Int4),
        [Value::Int8(a)] => a.checked_abs().map(Value::Int8),
        [Value::Float4(a)] => Some(Value::Float4(a.abs())),
        _ => return unary(args, |a| Ok(a.abs().into()), |a| Ok(numeric::abs(a))),
    };
    result.ok_or_else(|| out_of_range(args[0].data_type()))
}

fn ceil(args: &[Value], _: &mut FnCtx<'_>) -> Result<Value> {
    unary(args, |a| Ok(a.ceil().into()), numeric::ceil)
}

fn floor(args: &[Value], _: &mut FnCtx<'_>) -> Result<Value> {
    unary(args, |a| Ok(a.floor().into()), numeric::floor)
}

fn round(args: &[Value], _: &mut FnCtx<'_>) -> Result<Value> {
    let scale = args.get(1).and_then(Value::as_int).unwrap_or(0);
    unary(
        args,
        |a| Ok(a.round_ties_even().into()),
        |a| numeric::round(a, scale),
    )
}

fn trunc(args: &[Value], _: &mut FnCtx<'_>) -> Result<Value> {
    let scale = args.get(1).and_then(Value::as_int).unwrap_or(0);
    unary(
        args,
        |a| Ok(a.trunc().into()),
        |a| numeric::truncate(a, scale),
    )
}

fn sign(args: &[Value], _: &mut FnCtx<'_>) -> Result<Value> {
    match args {
        [Value::Float8(a)] if *a == 0.0 || a.is_nan() => Ok(Value::Float8(0.0)),
        _ => unary(args, |a| Ok(a.signum().into()), |a| Ok(a.signum().into())),
    }
}

pub(super) fn sqrt(args: &[Value], _: &mut FnCtx<'_>) -> Result<Value> {
    let float = |a: f64| match a < 0.0 {
        true => Err(root_of_negative()),
        false => Ok(a.sqrt().into()),
    };
    unary(args, float, numeric::sqrt)
}

pub(super) fn power(args: &[Value], _: &mut FnCtx<'_>) -> Result<Value> {
    match args {
        [Value::Float8(a), Value::Float8(b)] => float_power(*a, *b),
        [Value::Numeric(a), Value::Numeric(b)] => numeric::power(a, b).map(Value::numeric),
        _ => to_numeric(&float_power(as_float(args, 0)?, as_float(args, 1)?)?),
    }
}

fn as_float(args: &[Value], index: usize) -> Result<f64> {
    args.get(index)
        .and_then(kernel_sql_types::cast::to_float)
        .ok_or_else(|| mismatch(args))
}

fn float_power(a: f64, b: f64) -> Result<Value> {
    if a == 0.0 && b < 0.0 {
        return Err(negative_power_of_zero());
    }
    if a < 0.0 && b.is_finite() && b.fract() != 0.0 {
        return Err(complex_power());
    }
    let infinite = a.is_infinite() || b.is_infinite();
    checked_float(a.powf(b), infinite, a == 0.0 || infinite)
}

fn exp(args: &[Value], _: &mut FnCtx<'_>) -> Result<Value> {
    unary(
        args,
        |a| checked_float(a.exp(), a.is_infinite(), a.is_infinite()),
        numeric::exp,
    )
}

fn logarithm(a: f64, function: fn(f64) -> f64) -> Result<f64> {
    if a <= 0.0 {
        return Err(no_logarithm(a == 0.0));
    }
    Ok(function(a))
}

fn ln(args: &[Value], _: &mut FnCtx<'_>) -> Result<Value> {
    unary(
        args,
        |a| logarithm(a, f64::ln).map(Value::from),
        numeric::ln,
    )
}

fn log10(args: &[Value], _: &mut FnCtx<'_>) -> Result<Value> {
    let exact = |a: &Decimal| numeric::log(&Decimal::from(10), a);
    unary(args, |a| logarithm(a, f64::log10).map(Value::from), exact)
}

/// `log(base, number)`.
fn log(args: &[Value], _: &mut FnCtx<'_>) -> Result<Value> {
    if let [Value::Numeric(base), Value::Numeric(number)] = args {
        return numeric::log(base, number).map(Value::numeric);
    }
    let ln_of =
        |index: usize| logarithm(sign_or_special(&args[index]).unwrap_or(f64::NAN), f64::ln);
    let divisor = ln_of(0)?;
    to_numeric(&Value::Float8(ln_of(1)? / divisor))
}

/// The quotient truncated to an integer.
fn div(args: &[Value], context: &mut FnCtx<'_>) -> Result<Value> {
    let [Value::Numeric(a), Value::Numeric(b)] = args else {
        return arithmetic::numeric_divide(args, context);
    };
    let exact = numeric::subtract(a, &numeric::modulo(a, b)?)?;
    numeric::truncate(&numeric::divide(&exact, b)?, 0).map(Value::numeric)
}

fn gcd(mut a: BigInt, mut b: BigInt) -> BigInt {
    while !b.is_zero() {
        let remainder = &a % &b;
        (a, b) = (b, remainder);
    }
    a.abs()
}

fn lcm(a: BigInt, b: BigInt) -> BigInt {
    let product = (&a * &b).abs();
    if product.is_zero() {
        product
    } else {
        product / gcd(a, b)
    }
}

/// Applies `gcd` or `lcm` to two integers or numerics.
fn divisors(
    args: &[Value],
    context: &FnCtx<'_>,
    apply: fn(BigInt, BigInt) -> BigInt,
) -> Result<Value> {
    let (Value::Numeric(a), Value::Numeric(b)) = (to_numeric(&args[0])?, to_numeric(&args[1])?)
    else {
        return Ok(Value::NonFinite(f64::NAN));
    };
    let (a, b, scale) = numeric::aligned(&a, &b);
    if a.bits().min(b.bits()) > GCD_BITS_MAX {
        let message = format!("gcd or lcm of two numbers of more than {GCD_BITS_MAX} bits");
        return Err(Error::limit_exceeded(message));
    }
    let result = Value::numeric(numeric::make(apply(a, b), scale)?);
    cast(&result, context.ret, CastContext::Explicit)
}

fn factorial(args: &[Value], _: &mut FnCtx<'_>) -> Result<Value> {
    match args.int(0)? {
        ..0 => Err(Error::new(
            sqlstate::NUMERIC_VALUE_OUT_OF_RANGE,
            "factorial of a negative number is undefined",
        )),
        n @ 0..=FACTORIAL_MAX => {
            let product = (2..=n).fold(BigInt::one(), |product, factor| product * factor);
            Ok(Value::numeric(product.into()))
        }
        _ => Err(numeric_overflow()),
    }
}

fn scale(args: &[Value], of: fn(&Decimal) -> i64) -> Value {
    match args {
        [Value::Numeric(number)] => Value::Int4(of(number) as i32),
        _ => Value::Null,
    }
}

fn min_scale(number: &Decimal) -> i64 {
    numeric::canonical(number).1.max(0)
}

fn trim_scale(args: &[Value], _: &mut FnCtx<'_>) -> Result<Value> {
    unary(args, |a| Ok(a.into()), |a| numeric::round(a, min_scale(a)))
}

/// `width_bucket(value, from, to, count)`: 0 before `from`, and `count + 1` from `to` on.
fn width_bucket(args: &[Value], _: &mut FnCtx<'_>) -> Result<Value> {
    let invalid = |message: &str| {
        Err(Error::new(
            sqlstate::INVALID_ARGUMENT_FOR_WIDTH_BUCKET_FUNCTION,
            message,
        ))
    };
    let [value, from, to, Value::Int4(count)] = args else {
        return Err(mismatch(args));
    };
    let special = |number: &Value| match number {
        Value::Float8(number) | Value::NonFinite(number) => *number,
        _ => 0.0,
    };
    let direction = compare(from, to);
    if *count <= 0 {
        return invalid("count must be greater than zero");
    } else if [value, from, to]
        .iter()
        .any(|number| special(number).is_nan())
    {
        return invalid("operand, lower bound, and upper bound cannot be NaN");
    } else if special(from).is_infinite() || special(to).is_infinite() {
        return invalid("lower and upper bounds must be finite");
    } else if direction == Ordering::Equal {
        return invalid("lower bound cannot equal upper bound");
    }
    let before = match (value, from, to) {
        _ if compare(value, from) == direction => return Ok(Value::Int4(0)),
        _ if compare(value, to) != direction => i64::from(*count),
        (Value::Numeric(value), Value::Numeric(from), Value::Numeric(to)) => {
            let part = numeric::multiply(&numeric::subtract(value, from)?, &(*count).into())?;
            let (part, whole, _) = numeric::aligned(&part, &numeric::subtract(to, from)?);
            numeric::to_i64(&(part / whole).into()).unwrap_or(0)
        }
        _ => {
            let (value, from, to) = (special(value), special(from), special(to));
            (f64::from(*count) * (value - from) / (to - from)) as i64
        }
    };
    cast(
        &Value::Int8(before.saturating_add(1)),
        Int4,
        CastContext::Explicit,
    )
}

/// `width_bucket(value, thresholds)`: how many of the sorted thresholds the value has reached.
fn threshold_bucket(args: &[Value], _: &mut FnCtx<'_>) -> Result<Value> {
    let thresholds = array::items(&args[1]).ok_or_else(|| mismatch(args))?;
    if array::dimensions(&args[1]).len() > 1 {
        return Err(Error::new(
            sqlstate::ARRAY_SUBSCRIPT_ERROR,
            "thresholds must be one-dimensional array",
        ));
    }
    if thresholds.iter().any(Value::is_null) {
        return Err(Error::new(
            sqlstate::NULL_VALUE_NOT_ALLOWED,
            "thresholds array must not contain NULLs",
        ));
    }
    let reached = thresholds.partition_point(|threshold| compare(threshold, &args[0]).is_le());
    Ok(Value::Int4(reached as i32))
}

/// 53 random bits: every double of the form n / 2^53 in [0, 1).
fn random(_: &[Value], context: &mut FnCtx<'_>) -> Result<Value> {
    Ok(Value::Float8(
        (context.random_bits()? >> 11) as f64 / (1_u64 << 53) as f64,
    ))
}
