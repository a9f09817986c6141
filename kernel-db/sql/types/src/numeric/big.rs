//! Arithmetic on numerics of any size. It defines the results that `scaled.rs` must match.

use bigdecimal::BigDecimal;
use bigdecimal::num_bigint::{BigInt, Sign};
use bigdecimal::num_traits::{Pow, Signed, ToPrimitive, Zero};

use crate::errors::{division_by_zero, numeric_overflow, root_of_negative};
use kernel_base::error::{Error, Result};

/// PostgreSQL's bounds: digits before and after the point.
pub(super) const MAX_INTEGER_DIGITS: i64 = 131_072;
const MAX_SCALE: i64 = 16_383;
/// Significant digits a quotient or a root has at least.
pub(super) const MIN_SIGNIFICANT: i64 = 16;
pub(super) const MAX_RESULT_SCALE: i64 = 1000;
/// PostgreSQL's numeric counts in digits of base 10,000; quotients' scales depend on it.
pub(super) const BASE_DIGITS: i64 = 4;

pub(super) fn ten_to(exponent: i64) -> BigInt {
    let exponent = u32::try_from(exponent).unwrap_or(0);
    Pow::pow(BigInt::from(10), exponent)
}

pub(super) fn parts(number: &BigDecimal) -> (BigInt, i64) {
    number.as_bigint_and_exponent()
}

/// Digits and scale checked against the bounds; a negative scale becomes zeros.
pub fn make(digits: BigInt, scale: i64) -> Result<BigDecimal> {
    // 3.33 bits a decimal digit: a cheap bound before anything is printed.
    let most_bits = (MAX_INTEGER_DIGITS + scale.max(0)) * 10 / 3 + 8;
    let bits = i64::try_from(digits.bits()).unwrap_or(i64::MAX);
    if bits > most_bits || scale < -MAX_INTEGER_DIGITS {
        return Err(numeric_overflow());
    }
    // Only a number near the bound is compared with it. Whatever is stored must parse again.
    let most_digits = MAX_INTEGER_DIGITS + scale;
    if bits > most_digits * 33 / 10 && digits.abs() >= ten_to(most_digits) {
        return Err(numeric_overflow());
    }
    if scale > MAX_SCALE {
        return Ok(BigDecimal::new(
            rounded_quotient(&digits, &ten_to(scale - MAX_SCALE)),
            MAX_SCALE,
        ));
    }
    if scale < 0 {
        return Ok(BigDecimal::new(digits * ten_to(-scale), 0));
    }
    Ok(BigDecimal::new(digits, scale))
}

/// `a / b`, halves away from zero.
pub(super) fn rounded_quotient(a: &BigInt, b: &BigInt) -> BigInt {
    let quotient = a / b;
    let remainder = a % b;
    if remainder.abs() * 2 < b.abs() {
        return quotient;
    }
    let negative = a.is_negative() != b.is_negative();
    if negative { quotient - 1 } else { quotient + 1 }
}

/// The digits of both numbers at the larger of their scales, and that scale.
pub fn aligned(a: &BigDecimal, b: &BigDecimal) -> (BigInt, BigInt, i64) {
    let (mut x, x_scale) = parts(a);
    let (mut y, y_scale) = parts(b);
    let scale = x_scale.max(y_scale);
    if x_scale < scale {
        x *= ten_to(scale - x_scale);
    }
    if y_scale < scale {
        y *= ten_to(scale - y_scale);
    }
    (x, y, scale)
}

/// Parses PostgreSQL's input syntax: 22P02 when it is none, 22003 beyond the bounds.
pub fn parse(text: &str) -> Result<BigDecimal> {
    let trimmed = text.trim_matches(|c: char| c.is_ascii_whitespace());
    let invalid = || {
        Error::new(
            sqlstate::INVALID_TEXT_REPRESENTATION,
            format!("invalid input syntax for type numeric: \"{text}\""),
        )
    };
    let (negative, unsigned) = match trimmed.as_bytes().first() {
        Some(b'-') => (true, &trimmed[1..]),
        Some(b'+') => (false, &trimmed[1..]),
        _ => (false, trimmed),
    };
    let (mantissa, exponent) = match unsigned.find(['e', 'E']) {
        None => (unsigned, 0),
        Some(at) => (
            &unsigned[..at],
            parse_exponent(&unsigned[at + 1..]).ok_or_else(invalid)?,
        ),
    };
    let (whole, fraction) = mantissa.split_once('.').unwrap_or((mantissa, ""));
    let digits = format!("{whole}{fraction}");
    if digits.is_empty() || !digits.bytes().all(|byte| byte.is_ascii_digit()) {
        return Err(invalid());
    }
    if digits.len() as i64 > MAX_INTEGER_DIGITS + MAX_SCALE {
        return Err(numeric_overflow());
    }
    let number = BigInt::parse_bytes(digits.as_bytes(), 10).ok_or_else(invalid)?;
    let number = if negative { -number } else { number };
    let scale = fraction.len() as i64 - exponent;
    if number.is_zero() {
        return Ok(BigDecimal::new(number, scale.clamp(0, MAX_SCALE)));
    }
    make_checked_scale(number, scale)
}

/// An absurd negative exponent rounds to zero without building ten to its power.
fn make_checked_scale(number: BigInt, scale: i64) -> Result<BigDecimal> {
    let digits = number.abs().to_string().len() as i64;
    if digits - scale > MAX_INTEGER_DIGITS {
        return Err(numeric_overflow());
    }
    if scale - digits > MAX_SCALE + 1 {
        return Ok(BigDecimal::new(BigInt::zero(), MAX_SCALE));
    }
    make(number, scale)
}

fn parse_exponent(text: &str) -> Option<i64> {
    let digits = text.strip_prefix(['+', '-']).unwrap_or(text);
    if digits.is_empty() || !digits.bytes().all(|byte| byte.is_ascii_digit()) {
        return None;
    }
    // Beyond any bound is as good as far beyond it.
    let exponent = digits.parse::<i64>().unwrap_or(i64::MAX).min(1_000_000_000);
    Some(if text.starts_with('-') {
        -exponent
    } else {
        exponent
    })
}

/// PostgreSQL's output: all digits of the scale, never an exponent.
pub fn format(number: &BigDecimal) -> String {
    let (digits, scale) = parts(number);
    let mut text = digits.abs().to_string();
    if let Ok(scale) = usize::try_from(scale) {
        if scale > 0 {
            if text.len() <= scale {
                text.insert_str(0, &"0".repeat(scale + 1 - text.len()));
            }
            text.insert(text.len() - scale, '.');
        }
    } else if !digits.is_zero() {
        text.push_str(&"0".repeat(scale.unsigned_abs() as usize));
    }
    if digits.sign() == Sign::Minus {
        text.insert(0, '-');
    }
    text
}

pub fn add(a: &BigDecimal, b: &BigDecimal) -> Result<BigDecimal> {
    let (x, y, scale) = aligned(a, b);
    make(x + y, scale)
}

pub fn subtract(a: &BigDecimal, b: &BigDecimal) -> Result<BigDecimal> {
    let (x, y, scale) = aligned(a, b);
    make(x - y, scale)
}

pub fn multiply(a: &BigDecimal, b: &BigDecimal) -> Result<BigDecimal> {
    let (x, x_scale) = parts(a);
    let (y, y_scale) = parts(b);
    make(x * y, x_scale + y_scale)
}

pub fn divide(a: &BigDecimal, b: &BigDecimal) -> Result<BigDecimal> {
    let (x, x_scale) = parts(a);
    let (y, y_scale) = parts(b);
    if y.is_zero() {
        return Err(division_by_zero());
    }
    let scale = quotient_scale(leading(a), leading(b), scale_of(a).max(scale_of(b)));
    // x/10^xs / (y/10^ys) * 10^scale
    let shift = scale + y_scale - x_scale;
    let quotient = if shift >= 0 {
        rounded_quotient(&(x * ten_to(shift)), &y)
    } else {
        rounded_quotient(&x, &(y * ten_to(-shift)))
    };
    make(quotient, scale)
}

/// select_div_scale of numeric.c. Each operand is given as its [`leading`] digit. `scale` is the
/// larger of their scales.
pub(super) fn quotient_scale(a: (i64, i64), b: (i64, i64), scale: i64) -> i64 {
    let ((a_weight, a_first), (b_weight, b_first)) = (a, b);
    let weight = a_weight - b_weight - i64::from(a_first <= b_first);
    (MIN_SIGNIFICANT - weight * BASE_DIGITS)
        .max(scale)
        .clamp(0, MAX_RESULT_SCALE)
}

/// Weight and value of the first base-10,000 digit that is not zero; (0, 0) for zero.
fn leading(number: &BigDecimal) -> (i64, i64) {
    let (digits, scale) = parts(number);
    if digits.is_zero() {
        return (0, 0);
    }
    let text = digits.abs().to_string();
    let before_point = text.len() as i64 - scale;
    let weight = (before_point - 1).div_euclid(BASE_DIGITS);
    let take = ((before_point - 1).rem_euclid(BASE_DIGITS) + 1) as usize;
    let first = text
        .bytes()
        .chain(std::iter::repeat(b'0'))
        .take(take)
        .fold(0, |sum, byte| sum * 10 + i64::from(byte - b'0'));
    (weight, first)
}

/// The remainder of the division truncated towards zero.
pub fn modulo(a: &BigDecimal, b: &BigDecimal) -> Result<BigDecimal> {
    let (x, y, scale) = aligned(a, b);
    if y.is_zero() {
        return Err(division_by_zero());
    }
    make(x % y, scale)
}

pub fn negate(number: &BigDecimal) -> BigDecimal {
    let (digits, scale) = parts(number);
    BigDecimal::new(-digits, scale)
}

/// Digits shown after the point.
pub fn scale_of(number: &BigDecimal) -> i64 {
    number.fractional_digit_count().max(0)
}

/// Rounds to `scale` digits, halves away from zero; a negative scale rounds before the point.
pub fn round(number: &BigDecimal, scale: i64) -> Result<BigDecimal> {
    rescale(number, scale, rounded_quotient)
}

/// Cuts after `scale` digits.
pub fn truncate(number: &BigDecimal, scale: i64) -> Result<BigDecimal> {
    rescale(number, scale, |digits, power| digits / power)
}

fn rescale(
    number: &BigDecimal,
    scale: i64,
    divide: fn(&BigInt, &BigInt) -> BigInt,
) -> Result<BigDecimal> {
    let scale = scale.clamp(-MAX_INTEGER_DIGITS, MAX_SCALE);
    let (digits, old_scale) = parts(number);
    if scale >= old_scale {
        return make(digits * ten_to(scale - old_scale), scale);
    }
    let kept = divide(&digits, &ten_to(old_scale - scale));
    if scale >= 0 {
        make(kept, scale)
    } else {
        make(kept * ten_to(-scale), 0)
    }
}

pub fn floor(number: &BigDecimal) -> Result<BigDecimal> {
    let whole = truncate(number, 0)?;
    if whole > *number {
        return subtract(&whole, &BigDecimal::from(1));
    }
    Ok(whole)
}

pub fn ceil(number: &BigDecimal) -> Result<BigDecimal> {
    let whole = truncate(number, 0)?;
    if whole < *number {
        return add(&whole, &BigDecimal::from(1));
    }
    Ok(whole)
}

pub fn sqrt(number: &BigDecimal) -> Result<BigDecimal> {
    if number.is_negative() {
        return Err(root_of_negative());
    }
    let (weight, _) = leading(number);
    let result_scale = (MIN_SIGNIFICANT - (weight * BASE_DIGITS / 2 + 1))
        .max(scale_of(number))
        .clamp(0, MAX_RESULT_SCALE);
    sqrt_to(number, result_scale)
}

/// The square root of a number that is not negative, rounded to `result_scale` digits.
pub fn sqrt_to(number: &BigDecimal, result_scale: i64) -> Result<BigDecimal> {
    let (digits, scale) = parts(number);
    // One digit more than shown, so that the last one is rounded.
    let shift = 2 * (result_scale + 1) - scale;
    let root = if shift >= 0 {
        (digits * ten_to(shift)).sqrt()
    } else {
        (digits / ten_to(-shift)).sqrt()
    };
    make(rounded_quotient(&root, &BigInt::from(10)), result_scale)
}

/// The integer nearest to the number, halves away from zero; `None` outside of int8.
pub fn to_i64(number: &BigDecimal) -> Option<i64> {
    let (digits, scale) = parts(number);
    let whole = if scale > 0 {
        rounded_quotient(&digits, &ten_to(scale))
    } else {
        digits * ten_to(-scale)
    };
    whole.to_i64()
}

pub fn to_f64(number: &BigDecimal) -> f64 {
    format(number).parse().unwrap_or(f64::NAN)
}

/// The number that a float was printed as, without trailing zeros after the point.
pub fn from_digits(text: &str) -> Result<BigDecimal> {
    let exact = parse(text)?;
    let (mut digits, mut scale) = parts(&exact);
    let ten = BigInt::from(10);
    while scale > 0 && (&digits % &ten).is_zero() {
        digits /= &ten;
        scale -= 1;
    }
    Ok(BigDecimal::new(digits, scale))
}

/// The number without trailing zeros: equal numbers get equal digits and scale.
pub fn canonical(number: &BigDecimal) -> (BigInt, i64) {
    let (digits, scale) = parts(number);
    if digits.is_zero() {
        return (digits, 0);
    }
    let text = digits.to_string();
    let kept = text.trim_end_matches('0');
    let zeros = text.len() - kept.len();
    (kept.parse().unwrap_or_default(), scale - zeros as i64)
}
