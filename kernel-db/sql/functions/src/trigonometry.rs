//! Trigonometric and hyperbolic functions.
//!
//! Those that take or return degrees are exact at multiples of 30 and 45 degrees. They scale by the
//! function's value at such an angle, as PostgreSQL's float.c does.

use std::f64::consts::PI;

use super::Args;
use super::arithmetic::checked_float;
use super::overload::{Overload, f};
use kernel_base::error::{Error, Result};
use kernel_sql_types::DataType::Float8;
use kernel_sql_types::Value;

const DEGREE: f64 = PI / 180.0;

#[rustfmt::skip]
pub(super) static FUNCTIONS: &[Overload] = &[
    f("pi", &[], Float8, |_, _| Ok(PI.into())),
    f("degrees", &[Float8], Float8, |args, _| converted(args, |x| x / DEGREE)),
    f("radians", &[Float8], Float8, |args, _| converted(args, |x| x * DEGREE)),
    f("sin", &[Float8], Float8, |args, _| within(args, f64::MAX, f64::sin)),
    f("cos", &[Float8], Float8, |args, _| within(args, f64::MAX, f64::cos)),
    f("tan", &[Float8], Float8, |args, _| within(args, f64::MAX, f64::tan)),
    f("cot", &[Float8], Float8, |args, _| within(args, f64::MAX, |x| 1.0 / x.tan())),
    f("asin", &[Float8], Float8, |args, _| within(args, 1.0, f64::asin)),
    f("acos", &[Float8], Float8, |args, _| within(args, 1.0, f64::acos)),
    f("atan", &[Float8], Float8, |args, _| Ok(args.float(0)?.atan().into())),
    f("atan2", &[Float8, Float8], Float8, |args, _| Ok(atan2(args)?.into())),
    f("sind", &[Float8], Float8, |args, _| within(args, f64::MAX, sind)),
    f("cosd", &[Float8], Float8, |args, _| within(args, f64::MAX, cosd)),
    f("tand", &[Float8], Float8, |args, _| within(args, f64::MAX, |x| ratio(x, |s, c| s / c))),
    f("cotd", &[Float8], Float8, |args, _| within(args, f64::MAX, |x| ratio(x, |s, c| c / s))),
    f("asind", &[Float8], Float8, |args, _| within(args, 1.0, |x| asind(x.abs()).copysign(x))),
    f("acosd", &[Float8], Float8, |args, _| within(args, 1.0, acosd)),
    f("atand", &[Float8], Float8, |args, _| Ok(to_degrees(args.float(0)?.atan()))),
    f("atan2d", &[Float8, Float8], Float8, |args, _| atan2(args).map(to_degrees)),
    f("sinh", &[Float8], Float8, |args, _| Ok(args.float(0)?.sinh().into())),
    f("cosh", &[Float8], Float8, |args, _| Ok(args.float(0)?.cosh().into())),
    f("tanh", &[Float8], Float8, |args, _| Ok(args.float(0)?.tanh().into())),
    f("asinh", &[Float8], Float8, |args, _| Ok(args.float(0)?.asinh().into())),
    f("acosh", &[Float8], Float8, |args, _| acosh(args.float(0)?)),
    f("atanh", &[Float8], Float8, |args, _| within(args, 1.0, f64::atanh)),
];

fn out_of_range() -> Error {
    Error::new(
        sqlstate::NUMERIC_VALUE_OUT_OF_RANGE,
        "input is out of range",
    )
}

/// Applies a function that is defined from `-limit` to `limit`.
fn within(args: &[Value], limit: f64, function: fn(f64) -> f64) -> Result<Value> {
    let x = args.float(0)?;
    if x.abs() > limit {
        Err(out_of_range())
    } else {
        Ok(function(x).into())
    }
}

fn converted(args: &[Value], function: fn(f64) -> f64) -> Result<Value> {
    let x = args.float(0)?;
    checked_float(function(x), x.is_infinite(), x == 0.0)
}

fn acosh(x: f64) -> Result<Value> {
    if x < 1.0 {
        Err(out_of_range())
    } else {
        Ok(x.acosh().into())
    }
}

fn atan2(args: &[Value]) -> Result<f64> {
    Ok(args.float(0)?.atan2(args.float(1)?))
}

fn to_degrees(radians: f64) -> Value {
    Value::Float8(radians / 1_f64.atan() * 45.0)
}

/// An angle from 0 to 90 degrees with the same sine and cosine but for their signs, and these.
fn reduce(degrees: f64) -> (f64, f64, f64) {
    let angle = degrees % 360.0;
    let (angle, sine) = if angle < 0.0 {
        (-angle, -1.0)
    } else {
        (angle, 1.0)
    };
    let (angle, sine) = if angle > 180.0 {
        (360.0 - angle, -sine)
    } else {
        (angle, sine)
    };
    if angle > 90.0 {
        (180.0 - angle, sine, -1.0)
    } else {
        (angle, sine, 1.0)
    }
}

fn sine_to_30(angle: f64) -> f64 {
    (angle * DEGREE).sin() / (30.0 * DEGREE).sin() / 2.0
}

fn cosine_to_60(angle: f64) -> f64 {
    1.0 - (1.0 - (angle * DEGREE).cos()) / (1.0 - (60.0 * DEGREE).cos()) / 2.0
}

fn sind(degrees: f64) -> f64 {
    let (angle, sign, _) = reduce(degrees);
    sign * if angle <= 30.0 {
        sine_to_30(angle)
    } else {
        cosine_to_60(90.0 - angle)
    }
}

fn cosd(degrees: f64) -> f64 {
    let (angle, _, sign) = reduce(degrees);
    sign * if angle <= 60.0 {
        cosine_to_60(angle)
    } else {
        sine_to_30(90.0 - angle)
    }
}

/// The tangent or cotangent, which `divide` computes from sine and cosine. Zero has no sign.
fn ratio(degrees: f64, divide: fn(f64, f64) -> f64) -> f64 {
    let (angle, sine, cosine) = reduce(degrees);
    let at = |angle| divide(sind(angle), cosd(angle));
    sine * cosine * (at(angle) / at(45.0)) + 0.0
}

/// For `x` from 0 to 1.
fn asind(x: f64) -> f64 {
    match x <= 0.5 {
        true => x.asin() / 0.5_f64.asin() * 30.0,
        false => 90.0 - x.acos() / 0.5_f64.acos() * 60.0,
    }
}

fn acosd(x: f64) -> f64 {
    match x {
        ..0.0 => 90.0 + asind(-x),
        ..=0.5 => 90.0 - asind(x),
        _ => x.acos() / 0.5_f64.acos() * 60.0,
    }
}
