//! Exponentials, logarithms and powers of exact decimals.
//!
//! The scale of each result follows the rules of PostgreSQL 15's numeric.c. The digits come from
//! fixed-point series with guard digits, and are rounded once.

use bigdecimal::BigDecimal;
use bigdecimal::num_bigint::BigInt;
use bigdecimal::num_traits::{One, Signed, ToPrimitive, Zero};

use super::big::{
    MAX_INTEGER_DIGITS, MAX_RESULT_SCALE, MIN_SIGNIFICANT, make, parts, round, rounded_quotient,
    scale_of, subtract, ten_to, to_f64, to_i64,
};
use crate::errors::{
    complex_power, division_by_zero, negative_power_of_zero, no_logarithm, numeric_overflow,
};
use kernel_base::error::{Error, Result};

/// Digits that are computed beyond those of the result.
const GUARD_DIGITS: i64 = 30;
/// The most digits that a series is computed with. Its cost grows faster than their square.
const WORKING_DIGITS_MAX: i64 = 5000;
/// PostgreSQL's bound for the argument of `exp`.
const EXPONENT_MAX: f64 = 6000.0;

pub fn exp(x: &BigDecimal) -> Result<BigDecimal> {
    let estimate = to_f64(x);
    let weight = (estimate * std::f64::consts::LOG10_E).clamp(-2000.0, 2000.0) as i64;
    let scale = result_scale(weight, &[x]);
    if estimate.abs() >= EXPONENT_MAX {
        return if estimate > 0.0 {
            Err(numeric_overflow())
        } else {
            Ok(zero(scale))
        };
    }
    let digits = exp_digits(estimate, scale)?;
    finish(exp_fixed(fixed(x, digits), digits), digits, scale)
}

pub fn ln(x: &BigDecimal) -> Result<BigDecimal> {
    let scale = result_scale(ln_weight(x)?, &[x]);
    let digits = working_digits(scale)?;
    finish(ln_fixed(x, digits), digits, scale)
}

pub fn log(base: &BigDecimal, x: &BigDecimal) -> Result<BigDecimal> {
    let (base_weight, weight) = (ln_weight(base)?, ln_weight(x)?);
    let scale = result_scale(weight - base_weight, &[base, x]);
    // A small divisor magnifies the errors of both logarithms.
    let digits = working_digits(scale + weight.max(0) - 2 * base_weight.min(0))?;
    let divisor = ln_fixed(base, digits);
    if divisor.is_zero() {
        return Err(division_by_zero());
    }
    make(
        rounded_quotient(&(ln_fixed(x, digits) * ten_to(scale)), &divisor),
        scale,
    )
}

pub fn power(base: &BigDecimal, exponent: &BigDecimal) -> Result<BigDecimal> {
    if base.is_zero() && exponent.is_negative() {
        return Err(negative_power_of_zero());
    }
    let is_integer = exponent.is_integer();
    let small = to_i64(exponent).and_then(|n| i32::try_from(n).ok());
    if let Some(n) = small.filter(|_| is_integer) {
        return integer_power(base, n, result_scale(0, &[base]));
    }
    if base.is_zero() {
        return Ok(zero(MIN_SIGNIFICANT));
    }
    if base.is_negative() && !is_integer {
        return Err(complex_power());
    }
    let magnitude = base.abs();
    let rough_digits = working_digits(-ln_weight(&magnitude)?.min(0))?;
    let rough = BigDecimal::new(ln_fixed(&magnitude, rough_digits), rough_digits);
    let estimate = to_f64(&(rough * exponent));
    if estimate.abs() > EXPONENT_MAX {
        return if estimate > 0.0 {
            Err(numeric_overflow())
        } else {
            Ok(zero(MAX_RESULT_SCALE))
        };
    }
    let scale = result_scale(
        (estimate * std::f64::consts::LOG10_E) as i64,
        &[base, exponent],
    );
    let digits = exp_digits(estimate, scale)?;
    let ln_digits = working_digits(digits + weight(exponent).max(0))?;
    let product = BigDecimal::new(ln_fixed(&magnitude, ln_digits), ln_digits) * exponent;
    let result = exp_fixed(fixed(&product, digits), digits);
    let is_negative = base.is_negative() && fixed(exponent, 0).bit(0);
    finish(if is_negative { -result } else { result }, digits, scale)
}

/// Squares and multiplies, and drops the digits that cannot reach the result.
fn integer_power(base: &BigDecimal, exponent: i32, scale: i64) -> Result<BigDecimal> {
    if exponent == 0 {
        return round(&BigDecimal::one(), scale);
    }
    let weight = f64::from(exponent) * log10(&base.abs());
    if base.is_zero() || weight + 1.0 < -scale as f64 {
        return Ok(zero(scale));
    }
    if weight > MAX_INTEGER_DIGITS as f64 {
        return Err(numeric_overflow());
    }
    let kept = weight.max(0.0) as i64 + scale + GUARD_DIGITS;
    let multiply = |(a, a_scale): &(BigInt, i64), (b, b_scale): &(BigInt, i64)| {
        let product = a * b;
        let excess = (product.bits() as i64 * 3 / 10 - kept).max(0);
        (product / ten_to(excess), a_scale + b_scale - excess)
    };
    let (factor, count) = (parts(base), exponent.unsigned_abs());
    let mut result = factor.clone();
    for bit in (0..count.ilog2()).rev() {
        result = multiply(&result, &result);
        if count >> bit & 1 == 1 {
            result = multiply(&result, &factor);
        }
    }
    let (digits, own_scale) = result;
    match exponent > 0 {
        true => round(&BigDecimal::new(digits, own_scale), scale),
        false => make(rounded_quotient(&ten_to(scale + own_scale), &digits), scale),
    }
}

fn zero(scale: i64) -> BigDecimal {
    BigDecimal::new(BigInt::zero(), scale)
}

/// Enough digits after the point for 16 significant ones, and at least as many as an input has.
fn result_scale(weight: i64, inputs: &[&BigDecimal]) -> i64 {
    let scales = inputs.iter().map(|input| scale_of(input));
    scales
        .fold(MIN_SIGNIFICANT - weight, i64::max)
        .clamp(0, MAX_RESULT_SCALE)
}

fn working_digits(needed: i64) -> Result<i64> {
    if needed > WORKING_DIGITS_MAX {
        let message =
            format!("a power or logarithm that takes more than {WORKING_DIGITS_MAX} digits");
        return Err(Error::limit_exceeded(message));
    }
    Ok(needed + GUARD_DIGITS)
}

/// The error of an exponential grows with its value.
fn exp_digits(exponent: f64, scale: i64) -> Result<i64> {
    working_digits(scale + (exponent * std::f64::consts::LOG10_E).max(0.0) as i64)
}

/// The number times ten to the `digits`, truncated.
fn fixed(number: &BigDecimal, digits: i64) -> BigInt {
    let (int, scale) = parts(number);
    int * ten_to(digits - scale) / ten_to(scale - digits)
}

fn finish(fixed: BigInt, digits: i64, scale: i64) -> Result<BigDecimal> {
    round(&BigDecimal::new(fixed, digits), scale)
}

/// The power of ten of the first digit.
fn weight(number: &BigDecimal) -> i64 {
    number.digits() as i64 - 1 - number.fractional_digit_count()
}

/// The decimal logarithm of a positive number, also of one beyond the range of a double.
fn log10(number: &BigDecimal) -> f64 {
    let (digits, scale) = parts(number);
    let dropped = digits.bits().saturating_sub(64);
    let leading = (digits >> dropped).to_f64().unwrap_or(f64::NAN);
    leading.log10() + dropped as f64 * std::f64::consts::LOG10_2 - scale as f64
}

/// Estimates the weight of the natural logarithm (`estimate_ln_dweight`).
fn ln_weight(x: &BigDecimal) -> Result<i64> {
    if !x.is_positive() {
        return Err(no_logarithm(x.is_zero()));
    }
    let distance = subtract(x, &BigDecimal::one())?.abs();
    Ok(match distance <= BigDecimal::new(BigInt::one(), 1) {
        true if distance.is_zero() => 0,
        true => weight(&distance),
        false => (log10(x) * std::f64::consts::LN_10).abs().log10() as i64,
    })
}

/// The Taylor series of a small fraction of the argument, squared repeatedly.
fn exp_fixed(x: BigInt, digits: i64) -> BigInt {
    let one = ten_to(digits);
    let halvings = (x.bits() + 10).saturating_sub(one.bits());
    let x = x >> halvings;
    let (mut sum, mut term) = (one.clone(), one.clone());
    for n in 1_u32.. {
        term = term * &x / &one / n;
        if term.is_zero() {
            break;
        }
        sum += &term;
    }
    (0..halvings).fold(sum, |sum, _| &sum * &sum / &one)
}

/// Splits off a power of two, so that the series for the rest converges quickly.
fn ln_fixed(x: &BigDecimal, digits: i64) -> BigInt {
    let twos = (log10(x) * std::f64::consts::LOG2_10).round() as i64;
    let (int, scale) = parts(x);
    let (top, bottom) = (int << (-twos).max(0), ten_to(scale) << twos.max(0));
    let one = ten_to(digits);
    let rest = twice_atanh((&top - &bottom) * &one / (top + bottom), &one);
    match twos {
        0 => rest,
        _ => rest + twice_atanh(&one / 3, &one) * twos,
    }
}

/// `2 atanh(z)`, which is `ln((1 + z) / (1 - z))`.
fn twice_atanh(z: BigInt, one: &BigInt) -> BigInt {
    let square = &z * &z / one;
    let (mut sum, mut power) = (BigInt::zero(), z);
    for n in (1_u32..).step_by(2) {
        if power.is_zero() {
            break;
        }
        sum += &power / n;
        power = power * &square / one;
    }
    sum * 2
}
