//! Numerics of up to 38 digits, which need no allocation.
//!
//! An operation returns None if it cannot compute its result within 128 bits, or if it fails. The
//! caller then repeats it in `big.rs`.

use std::cmp::Ordering;

use super::big::{BASE_DIGITS, quotient_scale};
use super::small::Small;

const DIGITS_MAX: usize = 38;
const SCALE_MAX: usize = 76;
/// With a sign, a leading zero and the point.
pub(super) const TEXT_BYTES_MAX: usize = SCALE_MAX + 3;

const POWERS: [i128; DIGITS_MAX + 1] = {
    let (mut powers, mut at) = ([1; DIGITS_MAX + 1], 1);
    while at <= DIGITS_MAX {
        powers[at] = powers[at - 1] * 10;
        at += 1;
    }
    powers
};

/// `digits` times ten to the minus `scale`. An alignment of 16 bytes would widen every `Value`.
#[derive(Clone, Copy)]
#[repr(Rust, packed(8))]
pub(super) struct Scaled {
    digits: i128,
    scale: u8,
}

#[inline]
fn ten_to(exponent: i64) -> Option<i128> {
    POWERS.get(usize::try_from(exponent).ok()?).copied()
}

/// The lowest 19 digits, and the number above them.
#[inline]
fn low_digits(number: u128) -> (u64, u128) {
    #[cold]
    #[inline(never)]
    fn split(number: u128, base: u128) -> (u64, u128) {
        ((number % base) as u64, number / base)
    }
    match POWERS[19].unsigned_abs() {
        base if number < base => (number as u64, 0),
        base => split(number, base),
    }
}

/// `a / b`, halves away from zero.
pub(super) fn rounded_quotient(a: i128, b: i128) -> i128 {
    let quotient = a / b;
    if (a - quotient * b).unsigned_abs() * 2 < b.unsigned_abs() {
        return quotient;
    }
    quotient + a.signum() * b.signum()
}

impl Scaled {
    #[inline]
    pub fn new(digits: i128, scale: i64) -> Option<Self> {
        let fits = digits.unsigned_abs() < POWERS[DIGITS_MAX].unsigned_abs()
            && (0..=SCALE_MAX as i64).contains(&scale);
        let scale = scale as u8;
        fits.then_some(Self { digits, scale })
    }

    #[inline]
    pub fn digits(self) -> i128 {
        self.digits
    }

    #[inline]
    pub fn scale(self) -> i64 {
        self.scale.into()
    }

    /// The number of its digits. Zero has one.
    pub fn length(self) -> i64 {
        i64::from(self.digits.unsigned_abs().checked_ilog10().unwrap_or(0)) + 1
    }

    /// Reads a plain text such as `-12.50`. None for a longer number, and for any other syntax.
    #[inline]
    pub fn parse(text: &[u8]) -> Option<Self> {
        if let Some(small) = Small::parse(text) {
            return Self::new(small.digits.into(), small.scale.into());
        }
        let unsigned = text.strip_prefix(b"-").unwrap_or(text);
        let (mut digits, mut count, mut point) = (0_i128, 0, None);
        for byte in unsigned {
            match byte {
                b'0'..=b'9' if digits < POWERS[DIGITS_MAX - 1] => {
                    digits = digits * 10 + i128::from(byte - b'0');
                    count += 1;
                }
                b'.' if point.is_none() => point = Some(count),
                _ => return None,
            }
        }
        let sign = if unsigned.len() < text.len() { -1 } else { 1 };
        Self::new(sign * digits, count - point.unwrap_or(count)).filter(|_| count > 0)
    }

    /// Writes the text at the end of `buffer`.
    pub fn format(self, buffer: &mut [u8; TEXT_BYTES_MAX]) -> &str {
        let (mut rest, mut at) = (self.digits.unsigned_abs(), TEXT_BYTES_MAX);
        let mut put = |byte: u8| {
            at -= 1;
            buffer[at] = byte;
        };
        // A division of 128 bits is several times slower, so the digits are taken in parts of 19.
        let mut part = 0;
        for written in 0_u8.. {
            if written > self.scale && part == 0 && rest == 0 {
                break;
            }
            if written.is_multiple_of(19) {
                (part, rest) = low_digits(rest);
            }
            if written > 0 && written == self.scale {
                put(b'.');
            }
            put(b'0' + (part % 10) as u8);
            part /= 10;
        }
        if self.digits() < 0 {
            put(b'-');
        }
        str::from_utf8(&buffer[at..]).unwrap_or_default()
    }

    /// The digits of both numbers at the larger of their scales, and that scale.
    #[inline]
    fn aligned(self, other: Self) -> Option<(i128, i128, i64)> {
        if self.scale == other.scale {
            return Some((self.digits, other.digits, self.scale()));
        }
        let scale = self.scale().max(other.scale());
        let widened = |own: Self| own.digits.checked_mul(ten_to(scale - own.scale())?);
        Some((widened(self)?, widened(other)?, scale))
    }

    #[inline]
    pub fn compare(self, other: Self) -> Option<Ordering> {
        self.aligned(other).map(|(a, b, _)| a.cmp(&b))
    }

    #[inline]
    pub fn add(self, other: Self) -> Option<Self> {
        let (a, b, scale) = self.aligned(other)?;
        Self::new(a.checked_add(b)?, scale)
    }

    #[inline]
    pub fn subtract(self, other: Self) -> Option<Self> {
        let (a, b, scale) = self.aligned(other)?;
        Self::new(a.checked_sub(b)?, scale)
    }

    #[inline]
    pub fn multiply(self, other: Self) -> Option<Self> {
        let digits = self.digits.checked_mul(other.digits)?;
        Self::new(digits, self.scale() + other.scale())
    }

    pub fn divide(self, other: Self) -> Option<Self> {
        let least = self.scale().max(other.scale());
        let scale = quotient_scale(self.leading(), other.leading(), least);
        let shift = ten_to(scale + other.scale() - self.scale())?;
        let (dividend, divisor) = (self.digits.checked_mul(shift)?, other.digits);
        (divisor != 0).then_some(())?;
        Self::new(rounded_quotient(dividend, divisor), scale)
    }

    pub fn modulo(self, other: Self) -> Option<Self> {
        let (a, b, scale) = self.aligned(other)?;
        Self::new(a.checked_rem(b)?, scale)
    }

    /// Weight and value of the first base-10,000 digit that is not zero; (0, 0) for zero.
    fn leading(self) -> (i64, i64) {
        let (size, length) = (self.digits.abs(), self.length());
        if size == 0 {
            return (0, 0);
        }
        let power = length - self.scale() - 1;
        let wanted = power.rem_euclid(BASE_DIGITS) + 1;
        let factor = POWERS[wanted.abs_diff(length) as usize];
        let first = if wanted < length {
            size / factor
        } else {
            size * factor
        };
        (power.div_euclid(BASE_DIGITS), first as i64)
    }

    /// The number with `scale` digits after the point. `divide` drops the others.
    #[inline]
    pub fn rescale(self, scale: i64, divide: fn(i128, i128) -> i128) -> Option<Self> {
        let more = scale.checked_sub(self.scale())?;
        let digits = match more {
            0 => self.digits,
            1.. => self.digits.checked_mul(ten_to(more)?)?,
            _ => divide(self.digits, ten_to(more.checked_neg()?)?),
        };
        Self::new(digits, scale)
    }
}
