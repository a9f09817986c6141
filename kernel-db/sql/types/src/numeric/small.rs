//! Numerics whose digits fit an `i64`. Most do, and a column keeps them as plain integers.

use bigdecimal::num_traits::ToPrimitive;

use super::Decimal;

/// A longer text of digits may not fit.
const DIGITS_MAX: usize = 18;
pub const SCALE_MAX: u8 = 40;

/// `digits` times ten to the minus `scale`.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Small {
    pub digits: i64,
    pub scale: u8,
}

impl Small {
    /// Reads a plain text such as `-12.50`. None for a longer number, and for any other syntax.
    #[inline]
    pub fn parse(text: &[u8]) -> Option<Self> {
        let unsigned = text.strip_prefix(b"-").unwrap_or(text);
        let (mut digits, mut count, mut point) = (0_i64, 0, None);
        for byte in unsigned {
            match byte {
                b'0'..=b'9' if count < DIGITS_MAX => {
                    digits = digits * 10 + i64::from(byte - b'0');
                    count += 1;
                }
                b'.' if point.is_none() => point = Some(count),
                _ => return None,
            }
        }
        let is_negative = unsigned.len() < text.len();
        (count > 0).then_some(Self {
            digits: if is_negative { -digits } else { digits },
            scale: (count - point.unwrap_or(count)) as u8,
        })
    }

    pub fn of(number: &Decimal) -> Option<Self> {
        let scaled = number.scaled()?;
        let scale = scaled.scale();
        Some(Self {
            digits: scaled.digits().try_into().ok()?,
            scale: scale.try_into().ok().filter(|scale| *scale <= SCALE_MAX)?,
        })
    }

    /// As [`Small::of`] and [`Small::trimmed`], also for a number that fits only without its trailing zeros.
    pub fn trimmed_of(number: &Decimal) -> Option<Self> {
        if let Some(small) = Self::of(number) {
            return Some(small.trimmed());
        }
        let (digits, scale) = super::canonical(number);
        let shift = 10_i64.checked_pow((-scale).max(0).try_into().ok()?)?;
        let digits = digits.to_i64()?.checked_mul(shift)?;
        Self::of(&Decimal::new(digits.into(), scale.max(0)))
    }

    /// Without zeros at the end of its fraction, so that equal numbers are the same.
    #[inline]
    #[must_use]
    pub fn trimmed(mut self) -> Self {
        while self.scale > 0 && self.digits % 10 == 0 {
            (self.digits, self.scale) = (self.digits / 10, self.scale - 1);
        }
        self
    }
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;

    proptest! {
        #[test]
        fn a_small_number_has_the_digits_and_the_scale_of_its_text(text in "-?[0-9]{0,20}\\.?[0-9]{0,6}") {
            if let Some(small) = Small::parse(text.as_bytes()) {
                // The space takes the text past the short way.
                let number = crate::numeric::parse(&format!(" {text}")).unwrap();
                prop_assert_eq!(Small::of(&number), Some(small));
                prop_assert_eq!(Small::trimmed_of(&number.big().with_scale(60).into()), Some(small.trimmed()));
            }
        }
    }
}
