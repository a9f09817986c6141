//! Statistical, ordered-set and bitwise aggregates.
//!
//! Doubles are accumulated by the Youngs-Cramer algorithm, in the same order of operations as in
//! PostgreSQL, so that the last digits agree. Integers and numerics are summed exactly.

use kernel_sql_types::numeric::Decimal;

use super::ordered_set::{continuous, discrete, mode};
use super::overload::{ANY_ARRAY, ANY_ELEMENT, Overload, collect, fold};
use super::{Args, mismatch};
use kernel_base::error::Result;
use kernel_sql_types::DataType::{self, Float4, Float8, Int2, Int4, Int8, Interval, Numeric};
use kernel_sql_types::cast::{CastContext, cast, to_float};
use kernel_sql_types::errors::float_overflow;
use kernel_sql_types::{Value, numeric};

const PAIR: &[DataType] = &[Float8, Float8];
const FRACTIONS: DataType = Float8.array_of();

/// The variances and standard deviations, each for all types of numbers.
macro_rules! spreads {
    ($($name:literal: $sample:literal, $root:literal;)*) => {
        &[$(
            fold($name, &[Int2], Numeric, add_exact, |sums| exact_spread(sums, $sample, $root)),
            fold($name, &[Int4], Numeric, add_exact, |sums| exact_spread(sums, $sample, $root)),
            fold($name, &[Int8], Numeric, add_exact, |sums| exact_spread(sums, $sample, $root)),
            fold($name, &[Numeric], Numeric, add_exact, |sums| exact_spread(sums, $sample, $root)),
            fold($name, &[Float4], Float8, add_floats, |sums| float_spread(sums, $sample, $root)),
            fold($name, &[Float8], Float8, add_floats, |sums| float_spread(sums, $sample, $root)),
        )*]
    };
}

// Whether it is of a sample, and whether it is the root.
pub(super) static SPREADS: &[Overload] = spreads! {
    "variance": true, false;
    "var_samp": true, false;
    "var_pop": false, false;
    "stddev": true, true;
    "stddev_samp": true, true;
    "stddev_pop": false, true;
};

#[rustfmt::skip]
pub(super) static FUNCTIONS: &[Overload] = &[
    fold("regr_count", PAIR, Int8, add_floats, |sums| Ok((Moments::of(sums).n as i64).into())),
    fold("regr_avgx", PAIR, Float8, add_floats, |sums| of_pairs(sums, |m| Some(m.x / m.n))),
    fold("regr_avgy", PAIR, Float8, add_floats, |sums| of_pairs(sums, |m| Some(m.y / m.n))),
    fold("regr_sxx", PAIR, Float8, add_floats, |sums| of_pairs(sums, |m| Some(m.xx))),
    fold("regr_syy", PAIR, Float8, add_floats, |sums| of_pairs(sums, |m| Some(m.yy))),
    fold("regr_sxy", PAIR, Float8, add_floats, |sums| of_pairs(sums, |m| Some(m.xy))),
    fold("regr_slope", PAIR, Float8, add_floats, |sums| of_pairs(sums, Moments::slope)),
    fold("regr_intercept", PAIR, Float8, add_floats, |sums| of_pairs(sums, Moments::intercept)),
    fold("regr_r2", PAIR, Float8, add_floats, |sums| of_pairs(sums, Moments::determination)),
    fold("covar_pop", PAIR, Float8, add_floats, |sums| of_pairs(sums, |m| Some(m.xy / m.n))),
    fold("covar_samp", PAIR, Float8, add_floats, |sums| of_pairs(sums, Moments::covariance)),
    fold("corr", PAIR, Float8, add_floats, |sums| of_pairs(sums, Moments::correlation)),
    fold("bit_and", &[Int2], Int2, |state, args| add_bits(state, args, |a, b| a & b), only),
    fold("bit_and", &[Int4], Int4, |state, args| add_bits(state, args, |a, b| a & b), only),
    fold("bit_and", &[Int8], Int8, |state, args| add_bits(state, args, |a, b| a & b), only),
    fold("bit_or", &[Int2], Int2, |state, args| add_bits(state, args, |a, b| a | b), only),
    fold("bit_or", &[Int4], Int4, |state, args| add_bits(state, args, |a, b| a | b), only),
    fold("bit_or", &[Int8], Int8, |state, args| add_bits(state, args, |a, b| a | b), only),
    fold("bit_xor", &[Int2], Int2, |state, args| add_bits(state, args, |a, b| a ^ b), only),
    fold("bit_xor", &[Int4], Int4, |state, args| add_bits(state, args, |a, b| a ^ b), only),
    fold("bit_xor", &[Int8], Int8, |state, args| add_bits(state, args, |a, b| a ^ b), only),
    fold("sum", &[Float4], Float4, add_reals, only),
    // The binder appends the WITHIN GROUP expression to the arguments, and has the rows sorted.
    collect("mode", &[ANY_ELEMENT], ANY_ELEMENT, mode),
    collect("percentile_disc", &[Float8, ANY_ELEMENT], ANY_ELEMENT, discrete),
    collect("percentile_disc", &[FRACTIONS, ANY_ELEMENT], ANY_ARRAY, discrete),
    collect("percentile_cont", &[Float8, Float8], Float8, continuous),
    collect("percentile_cont", &[Float8, Interval], Interval, continuous),
    collect("percentile_cont", &[FRACTIONS, Float8], FRACTIONS, continuous),
    collect("percentile_cont", &[FRACTIONS, Interval], Interval.array_of(), continuous),
];

/// The count, the sums, and the sums of squares and products of the deviations from the mean.
#[derive(Clone, Copy)]
struct Moments {
    n: f64,
    x: f64,
    y: f64,
    xx: f64,
    yy: f64,
    xy: f64,
}

impl Moments {
    fn of(state: &[Value]) -> Self {
        let [n, x, y, xx, yy, xy] =
            std::array::from_fn(|i| state.get(i).and_then(to_float).unwrap_or(0.0));
        Self {
            n,
            x,
            y,
            xx,
            yy,
            xy,
        }
    }

    fn slope(self) -> Option<f64> {
        (self.xx != 0.0).then(|| self.xy / self.xx)
    }

    fn intercept(self) -> Option<f64> {
        (self.xx != 0.0).then(|| (self.y - self.x * self.xy / self.xx) / self.n)
    }

    fn determination(self) -> Option<f64> {
        let ratio = self.xy * self.xy / (self.xx * self.yy);
        (self.xx != 0.0).then_some(if self.yy == 0.0 { 1.0 } else { ratio })
    }

    fn covariance(self) -> Option<f64> {
        (self.n > 1.0).then(|| self.xy / (self.n - 1.0))
    }

    fn correlation(self) -> Option<f64> {
        (self.xx != 0.0 && self.yy != 0.0).then(|| self.xy / (self.xx * self.yy).sqrt())
    }
}

/// The arguments are `y` and `x`. A single argument stands for both.
fn add_floats(state: &mut Vec<Value>, args: &[Value]) -> Result<()> {
    let (Some(y), Some(x)) = (
        args.first().and_then(to_float),
        args.last().and_then(to_float),
    ) else {
        return Err(mismatch(args));
    };
    let old = Moments::of(state);
    let (n, sum_x, sum_y) = (old.n + 1.0, old.x + x, old.y + y);
    let (dx, dy) = (x * n - sum_x, y * n - sum_y);
    let scale = if old.n > 0.0 { 1.0 / (n * old.n) } else { 0.0 };
    let (xx, yy, xy) = (
        old.xx + dx * dx * scale,
        old.yy + dy * dy * scale,
        old.xy + dx * dy * scale,
    );
    let new = [n, sum_x, sum_y, xx, yy, xy];
    if new.iter().any(|sum| sum.is_infinite()) && [old.x, old.y, x, y].iter().all(|v| v.is_finite())
    {
        return Err(float_overflow());
    }
    state.clear();
    state.extend(new.map(Value::Float8));
    Ok(())
}

fn of_pairs(state: &[Value], result: fn(Moments) -> Option<f64>) -> Result<Value> {
    Ok(Some(Moments::of(state))
        .filter(|m| m.n > 0.0)
        .and_then(result)
        .into())
}

fn float_spread(state: &[Value], is_sample: bool, is_root: bool) -> Result<Value> {
    let moments = Moments::of(state);
    let divisor = moments.n - f64::from(u8::from(is_sample));
    let variance = (divisor > 0.0).then(|| moments.xx / divisor);
    Ok(variance
        .map(|variance| if is_root { variance.sqrt() } else { variance })
        .into())
}

/// The state is the count, the sum and the sum of squares. The sums are NaN after a special value.
fn add_exact(state: &mut Vec<Value>, args: &[Value]) -> Result<()> {
    if state.is_empty() {
        state.extend([
            Value::Int8(0),
            Value::numeric(0.into()),
            Value::numeric(0.into()),
        ]);
    }
    state[0] = Value::Int8(state.int(0)? + 1);
    (state[1], state[2]) = match (&state[1..], cast(&args[0], Numeric, CastContext::Implicit)?) {
        ([Value::Numeric(sum), Value::Numeric(squares)], Value::Numeric(x)) => (
            numeric::add(sum, &x)?.into(),
            numeric::add(squares, &numeric::multiply(&x, &x)?)?.into(),
        ),
        _ => (Value::NonFinite(f64::NAN), Value::NonFinite(f64::NAN)),
    };
    Ok(())
}

fn exact_spread(state: &[Value], is_sample: bool, is_root: bool) -> Result<Value> {
    let count = state.first().and_then(Value::as_int).unwrap_or(0);
    let divisor = count - i64::from(is_sample);
    if divisor <= 0 {
        return Ok(Value::Null);
    }
    let [_, Value::Numeric(sum), Value::Numeric(squares)] = state else {
        return Ok(Value::NonFinite(f64::NAN));
    };
    let scaled = numeric::multiply(&count.into(), squares)?;
    let numerator = numeric::subtract(&scaled, &numeric::multiply(sum, sum)?)?;
    if numerator.signum() <= 0 {
        return Ok(Value::numeric(0.into()));
    }
    let denominator = Decimal::from(i128::from(count) * i128::from(divisor));
    let variance = numeric::divide(&numerator, &denominator)?;
    match is_root {
        true => numeric::sqrt_to(&variance, variance.scale()).map(Value::numeric),
        false => Ok(Value::numeric(variance)),
    }
}

fn add_bits(state: &mut Vec<Value>, args: &[Value], combine: fn(i64, i64) -> i64) -> Result<()> {
    let bits = match state.pop().and_then(|old| old.as_int()) {
        Some(old) => combine(old, args.int(0)?),
        None => args.int(0)?,
    };
    state.push(cast(
        &bits.into(),
        args[0].data_type(),
        CastContext::Explicit,
    )?);
    Ok(())
}

/// The sum of reals is rounded to a real at each step.
fn add_reals(state: &mut Vec<Value>, args: &[Value]) -> Result<()> {
    let sum = match (state.pop(), &args[0]) {
        (Some(Value::Float4(sum)), Value::Float4(next)) => cast(
            &(f64::from(sum) + f64::from(*next)).into(),
            Float4,
            CastContext::Explicit,
        )?,
        (_, first) => first.clone(),
    };
    state.push(sum);
    Ok(())
}

fn only(state: &[Value]) -> Result<Value> {
    Ok(state.first().cloned().unwrap_or(Value::Null))
}
