//! The fields and the precision of an interval type, as in `interval day to second(3)`.

use super::{MICROS_PER_SECOND, Parts, make, out_of_range};
use crate::Value;
use kernel_base::error::Result;

/// Digits of a fraction of a second that an interval can hold.
const PRECISION_MAX: u32 = 6;

/// The smallest field that the type keeps. Larger fields are always kept, as in PostgreSQL.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Fields {
    Year,
    ToMonth,
    Day,
    ToHour,
    ToMinute,
    ToSecond,
    /// Like `ToSecond`, but `1:30` is read as minutes and seconds.
    MinuteToSecond,
}

impl Fields {
    /// In the order of their discriminants.
    pub const ALL: [Self; 7] = [
        Self::Year,
        Self::ToMonth,
        Self::Day,
        Self::ToHour,
        Self::ToMinute,
        Self::ToSecond,
        Self::MinuteToSecond,
    ];
}

/// An interval type's modifier.
#[derive(Clone, Copy, Debug)]
pub struct Modifier {
    pub fields: Fields,
    /// Digits of the fraction of a second, at most 6.
    pub precision: u32,
}

impl Modifier {
    /// The modifier of plain `interval`.
    pub const NONE: Self = Self {
        fields: Fields::ToSecond,
        precision: PRECISION_MAX,
    };

    /// None if a precision is given although the fields end before the seconds.
    pub fn new(fields: Fields, precision: Option<u64>) -> Option<Self> {
        let has_seconds = matches!(fields, Fields::ToSecond | Fields::MinuteToSecond);
        let digits = precision.and_then(|digits| u32::try_from(digits).ok());
        (has_seconds || precision.is_none()).then_some(Self {
            fields,
            precision: digits.map_or(PRECISION_MAX, |digits| digits.min(PRECISION_MAX)),
        })
    }

    /// Truncates the fields below the smallest one, and rounds seconds half away from zero.
    pub fn apply(self, (months, days, micros): Parts) -> Result<Value> {
        let (months, days) = (i64::from(months), i64::from(days));
        let truncated = |unit: i64| make(months, days, micros / unit * unit);
        match self.fields {
            Fields::Year => make(months / 12 * 12, 0, 0),
            Fields::ToMonth => make(months, 0, 0),
            Fields::Day => make(months, days, 0),
            Fields::ToHour => truncated(3_600 * MICROS_PER_SECOND),
            Fields::ToMinute => truncated(60 * MICROS_PER_SECOND),
            Fields::ToSecond | Fields::MinuteToSecond => {
                let unit = 10_i64.pow(PRECISION_MAX.saturating_sub(self.precision));
                let shifted = micros.checked_add(micros.signum() * (unit / 2));
                make(
                    months,
                    days,
                    shifted.ok_or_else(out_of_range)? / unit * unit,
                )
            }
        }
    }
}
