//! Exact decimals with PostgreSQL's display scales.
//!
//! A number is an integer times ten to the minus scale; the scale is what PostgreSQL shows, so it survives every
//! operation: a sum has the larger scale, a product both together, a quotient enough for 16 significant digits.
//! NaN and the infinities are [`crate::Value::NonFinite`], and do not come here.

//!
//! A [`Decimal`] of up to 38 digits is a scaled `i128`. Each operation here tries that form first
//! (`scaled.rs`), and otherwise computes with large integers (`big.rs`).

mod big;
mod decimal;
mod scaled;
pub mod small;
#[cfg(test)]
mod tests;
mod transcendental;

pub use decimal::Decimal;

use std::cmp::Ordering;

use bigdecimal::BigDecimal;
use bigdecimal::num_bigint::BigInt;

use kernel_base::error::Result;
use scaled::{Scaled, rounded_quotient};

#[inline]
fn unary(
    number: &Decimal,
    scaled: impl FnOnce(Scaled) -> Option<Scaled>,
    big: impl FnOnce(&BigDecimal) -> Result<BigDecimal>,
) -> Result<Decimal> {
    match number.scaled().and_then(scaled) {
        Some(result) => Ok(Decimal::of_scaled(result)),
        None => big(&number.big()).map(Decimal::from),
    }
}

#[inline]
fn binary(
    a: &Decimal,
    b: &Decimal,
    scaled: impl FnOnce(Scaled, Scaled) -> Option<Scaled>,
    big: fn(&BigDecimal, &BigDecimal) -> Result<BigDecimal>,
) -> Result<Decimal> {
    unary(a, |a| scaled(a, b.scaled()?), |a| big(a, &b.big()))
}

/// Digits and scale checked against the bounds; a negative scale becomes zeros.
pub fn make(digits: BigInt, scale: i64) -> Result<Decimal> {
    big::make(digits, scale).map(Decimal::from)
}

/// The digits of both numbers at the larger of their scales, and that scale.
pub fn aligned(a: &Decimal, b: &Decimal) -> (BigInt, BigInt, i64) {
    big::aligned(&a.big(), &b.big())
}

/// Parses PostgreSQL's input syntax: 22P02 when it is none, 22003 beyond the bounds.
#[inline]
pub fn parse(text: &str) -> Result<Decimal> {
    match Scaled::parse(text.as_bytes()) {
        Some(scaled) => Ok(Decimal::of_scaled(scaled)),
        None => big::parse(text).map(Decimal::from),
    }
}

/// See [`Decimal::with_text`].
pub fn format(number: &Decimal) -> String {
    number.with_text(str::to_string)
}

pub fn add(a: &Decimal, b: &Decimal) -> Result<Decimal> {
    binary(a, b, Scaled::add, big::add)
}

pub fn subtract(a: &Decimal, b: &Decimal) -> Result<Decimal> {
    binary(a, b, Scaled::subtract, big::subtract)
}

pub fn multiply(a: &Decimal, b: &Decimal) -> Result<Decimal> {
    binary(a, b, Scaled::multiply, big::multiply)
}

pub fn divide(a: &Decimal, b: &Decimal) -> Result<Decimal> {
    binary(a, b, Scaled::divide, big::divide)
}

/// The remainder of the division truncated towards zero.
pub fn modulo(a: &Decimal, b: &Decimal) -> Result<Decimal> {
    binary(a, b, Scaled::modulo, big::modulo)
}

pub fn negate(number: &Decimal) -> Decimal {
    match number.scaled() {
        Some(own) => Decimal::new(-own.digits(), own.scale()),
        None => big::negate(&number.big()).into(),
    }
}

pub fn abs(number: &Decimal) -> Decimal {
    if number.signum() < 0 {
        negate(number)
    } else {
        number.clone()
    }
}

#[inline]
pub fn compare(a: &Decimal, b: &Decimal) -> Ordering {
    let scaled = a.scaled().and_then(|a| a.compare(b.scaled()?));
    scaled.unwrap_or_else(|| a.big().cmp(&b.big()))
}

/// Rounds to `scale` digits, halves away from zero; a negative scale rounds before the point.
pub fn round(number: &Decimal, scale: i64) -> Result<Decimal> {
    unary(
        number,
        |own| own.rescale(scale, rounded_quotient),
        |own| big::round(own, scale),
    )
}

/// Cuts after `scale` digits.
pub fn truncate(number: &Decimal, scale: i64) -> Result<Decimal> {
    unary(
        number,
        |own| own.rescale(scale, |a, b| a / b),
        |own| big::truncate(own, scale),
    )
}

pub fn floor(number: &Decimal) -> Result<Decimal> {
    unary(number, |own| own.rescale(0, i128::div_euclid), big::floor)
}

pub fn ceil(number: &Decimal) -> Result<Decimal> {
    unary(
        number,
        |own| own.rescale(0, |a, b| -(-a).div_euclid(b)),
        big::ceil,
    )
}

pub fn sqrt(number: &Decimal) -> Result<Decimal> {
    big::sqrt(&number.big()).map(Decimal::from)
}

/// The square root of a number that is not negative, rounded to `scale` digits.
pub fn sqrt_to(number: &Decimal, scale: i64) -> Result<Decimal> {
    big::sqrt_to(&number.big(), scale).map(Decimal::from)
}

pub fn exp(number: &Decimal) -> Result<Decimal> {
    transcendental::exp(&number.big()).map(Decimal::from)
}

pub fn ln(number: &Decimal) -> Result<Decimal> {
    transcendental::ln(&number.big()).map(Decimal::from)
}

pub fn log(base: &Decimal, number: &Decimal) -> Result<Decimal> {
    transcendental::log(&base.big(), &number.big()).map(Decimal::from)
}

pub fn power(base: &Decimal, exponent: &Decimal) -> Result<Decimal> {
    transcendental::power(&base.big(), &exponent.big()).map(Decimal::from)
}

/// The integer nearest to the number, halves away from zero; `None` outside of int8.
pub fn to_i64(number: &Decimal) -> Option<i64> {
    match number
        .scaled()
        .and_then(|own| own.rescale(0, rounded_quotient))
    {
        Some(whole) => whole.digits().try_into().ok(),
        None => big::to_i64(&number.big()),
    }
}

pub fn to_f64(number: &Decimal) -> f64 {
    number.with_text(|text| text.parse().unwrap_or(f64::NAN))
}

/// PostgreSQL keeps 15 significant digits of a double.
pub fn from_f64(number: f64) -> Result<Decimal> {
    from_digits(&format!("{number:.14e}"))
}

/// The number that a float was printed as, without trailing zeros after the point.
pub fn from_digits(text: &str) -> Result<Decimal> {
    big::from_digits(text).map(Decimal::from)
}

/// The number without trailing zeros: equal numbers get equal digits and scale.
pub fn canonical(number: &Decimal) -> (BigInt, i64) {
    big::canonical(&number.big())
}
