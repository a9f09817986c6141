//! A finite numeric in either of its two forms.

use std::borrow::Cow;
use std::fmt;
use std::sync::Arc;

use bigdecimal::BigDecimal;
use bigdecimal::num_bigint::BigInt;
use bigdecimal::num_traits::{Signed, ToPrimitive};

use super::scaled::{Scaled, TEXT_BYTES_MAX};
use super::small::Small;
use super::{big, compare};

/// An integer times ten to the minus scale. Numbers that differ only in their scales are equal.
#[derive(Clone)]
pub struct Decimal(Form);

#[derive(Clone)]
enum Form {
    Scaled(Scaled),
    /// Only for a number that does not fit the other form.
    Big(Arc<BigDecimal>),
}

impl Decimal {
    #[inline]
    pub fn new(digits: i128, scale: i64) -> Self {
        Scaled::new(digits, scale).map_or_else(
            || BigDecimal::new(digits.into(), scale).into(),
            Self::of_scaled,
        )
    }

    #[inline]
    pub(super) fn of_scaled(scaled: Scaled) -> Self {
        Self(Form::Scaled(scaled))
    }

    #[inline]
    pub(super) fn scaled(&self) -> Option<Scaled> {
        match self.0 {
            Form::Scaled(scaled) => Some(scaled),
            Form::Big(_) => None,
        }
    }

    /// For arithmetic of any size. It allocates for a number of up to 38 digits.
    pub fn big(&self) -> Cow<'_, BigDecimal> {
        match &self.0 {
            Form::Scaled(own) => Cow::Owned(BigDecimal::new(own.digits().into(), own.scale())),
            Form::Big(big) => Cow::Borrowed(big),
        }
    }

    /// -1, 0 or 1.
    pub fn signum(&self) -> i32 {
        match &self.0 {
            Form::Scaled(own) => own.digits().signum() as i32,
            Form::Big(big) => i32::from(big.is_positive()) - i32::from(big.is_negative()),
        }
    }

    /// The digits after the point.
    #[inline]
    pub fn scale(&self) -> i64 {
        match &self.0 {
            Form::Scaled(own) => own.scale(),
            Form::Big(big) => big::scale_of(big),
        }
    }

    /// The digits of its integer. Zero has one.
    pub fn length(&self) -> i64 {
        match &self.0 {
            Form::Scaled(own) => own.length(),
            Form::Big(big) => big.digits() as i64,
        }
    }

    /// The bits of its integer, without the sign.
    #[inline]
    pub fn bits(&self) -> u64 {
        match &self.0 {
            Form::Scaled(own) => (u128::BITS - own.digits().unsigned_abs().leading_zeros()).into(),
            Form::Big(big) => big.as_bigint_and_scale().0.bits(),
        }
    }

    /// Passes PostgreSQL's output to `read`: all digits of the scale, never an exponent.
    #[inline]
    pub fn with_text<T>(&self, read: impl FnOnce(&str) -> T) -> T {
        match &self.0 {
            Form::Scaled(own) => read(own.format(&mut [0; TEXT_BYTES_MAX])),
            Form::Big(big) => read(&big::format(big)),
        }
    }
}

impl PartialEq for Decimal {
    fn eq(&self, other: &Self) -> bool {
        compare(self, other).is_eq()
    }
}

impl fmt::Debug for Decimal {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        fmt::Debug::fmt(&self.big(), f)
    }
}

impl From<BigDecimal> for Decimal {
    fn from(big: BigDecimal) -> Self {
        let (digits, scale) = big.as_bigint_and_scale();
        if scale < 0 {
            return big.with_scale(0).into();
        }
        let scaled = digits.to_i128().and_then(|own| Scaled::new(own, scale));
        Self(scaled.map_or_else(|| Form::Big(Arc::new(big)), Form::Scaled))
    }
}

impl From<BigInt> for Decimal {
    fn from(int: BigInt) -> Self {
        BigDecimal::from(int).into()
    }
}

impl From<Small> for Decimal {
    #[inline]
    fn from(small: Small) -> Self {
        Self::new(small.digits.into(), small.scale.into())
    }
}

macro_rules! from_integers {
    ($($int:ty),*) => {
        $(impl From<$int> for Decimal {
            #[inline]
            fn from(int: $int) -> Self {
                Self::new(int.into(), 0)
            }
        })*
    };
}

from_integers!(i32, i64, u64, i128);
