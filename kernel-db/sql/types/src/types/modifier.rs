//! Type modifiers: `varchar(n)`, `char(n)`, `numeric(p, s)`, `time(p)`, `timestamp(p)`,
//! `bit(n)` and the fields of an interval.
//!
//! A modifier is PostgreSQL's `atttypmod` without the 4 that PostgreSQL adds for strings and
//! numerics. An array has the modifier of its elements.

use sqlparser::ast::IntervalFields;

use super::DataType;
use crate::interval::{Fields, Modifier};
use kernel_base::error::{Error, Result};

const LENGTH_MAX: i64 = 10_485_760;
const NUMERIC_DIGITS_MAX: i64 = 1000;
const SECOND_DIGITS_MAX: u32 = 6;

/// Bits of an interval's fields, from PostgreSQL's datetime.h.
const MONTH: u32 = 1 << 1;
const YEAR: u32 = 1 << 2;
const DAY: u32 = 1 << 3;
const HOUR: u32 = 1 << 10;
const MINUTE: u32 = 1 << 11;
const SECOND: u32 = 1 << 12;
const ALL_FIELDS: u32 = 0x7fff;
const FULL_PRECISION: u32 = 0xffff;

#[rustfmt::skip]
const INTERVAL_FIELDS: [(IntervalFields, u32, Fields); 13] = [
    (IntervalFields::Year, YEAR, Fields::Year),
    (IntervalFields::Month, MONTH, Fields::ToMonth),
    (IntervalFields::YearToMonth, YEAR | MONTH, Fields::ToMonth),
    (IntervalFields::Day, DAY, Fields::Day),
    (IntervalFields::Hour, HOUR, Fields::ToHour),
    (IntervalFields::DayToHour, DAY | HOUR, Fields::ToHour),
    (IntervalFields::Minute, MINUTE, Fields::ToMinute),
    (IntervalFields::HourToMinute, HOUR | MINUTE, Fields::ToMinute),
    (IntervalFields::DayToMinute, DAY | HOUR | MINUTE, Fields::ToMinute),
    (IntervalFields::Second, SECOND, Fields::ToSecond),
    (IntervalFields::MinuteToSecond, MINUTE | SECOND, Fields::MinuteToSecond),
    (IntervalFields::HourToSecond, HOUR | MINUTE | SECOND, Fields::ToSecond),
    (IntervalFields::DayToSecond, DAY | HOUR | MINUTE | SECOND, Fields::ToSecond),
];

impl DataType {
    /// PostgreSQL's `atttypmod` for a modifier of this type; -1 for none.
    pub fn typmod(self, modifier: Option<u32>) -> i32 {
        modifier.map_or(-1, |modifier| modifier as i32 + self.typmod_offset())
    }

    /// The modifier that an `atttypmod` stands for.
    pub fn modifier_of(self, typmod: i32) -> Option<u32> {
        u32::try_from(typmod.checked_sub(self.typmod_offset())?).ok()
    }

    /// 22023 for a modifier that no declaration of this type gives.
    pub fn check_modifier(self, modifier: u32) -> Result<()> {
        let arguments = match self {
            DataType::Interval => return Ok(()),
            DataType::Numeric => {
                let (precision, scale) = precision_and_scale(modifier);
                vec![precision, scale]
            }
            _ => vec![modifier.into()],
        };
        if of_arguments(self, &arguments)? == Some(modifier) {
            return Ok(());
        }
        Err(Error::invalid_parameter("invalid type modifier"))
    }

    fn typmod_offset(self) -> i32 {
        match self.scalar() {
            DataType::Varchar | DataType::Bpchar | DataType::Numeric => 4,
            _ => 0,
        }
    }

    /// The name with a modifier, as `format_type` prints it: `numeric(10,2)[]`.
    pub fn name_with(self, modifier: Option<u32>) -> String {
        use DataType::*;
        let scalar = self.scalar();
        let name = match (scalar, modifier) {
            // Plain `character` would mean `character(1)`.
            (Bpchar, None) => "bpchar".to_string(),
            (Bit, None) => "\"bit\"".to_string(),
            (Varchar | Bpchar | Bit | Varbit, Some(length)) => format!("{scalar}({length})"),
            (Numeric, Some(modifier)) => {
                let (precision, scale) = precision_and_scale(modifier);
                format!("numeric({precision},{scale})")
            }
            (Time | Timetz | Timestamp | Timestamptz, Some(digits)) => {
                scalar.name().replacen(' ', &format!("({digits}) "), 1)
            }
            (Interval, Some(modifier)) => interval_name(modifier),
            _ => return self.name().to_string(),
        };
        if self == scalar { name } else { name + "[]" }
    }
}

/// The modifier for the numbers in parentheses after a type's name.
pub(super) fn of_arguments(data_type: DataType, arguments: &[i64]) -> Result<Option<u32>> {
    use DataType::*;
    let invalid = |message: String| Err(Error::invalid_parameter(message));
    let name = if data_type == Bpchar {
        "char"
    } else {
        data_type.internal_name()
    };
    match (data_type.scalar(), arguments) {
        (_, []) => Ok(None),
        (Varchar | Bpchar | Bit | Varbit, [length @ 1..=LENGTH_MAX]) => Ok(Some(*length as u32)),
        (Varchar | Bpchar | Bit | Varbit, [..=0]) => {
            invalid(format!("length for type {name} must be at least 1"))
        }
        (Varchar | Bpchar | Bit | Varbit, [_]) => {
            invalid(format!("length for type {name} cannot exceed {LENGTH_MAX}"))
        }
        (Numeric, [precision]) => of_numeric(*precision, 0).map(Some),
        (Numeric, [precision, scale]) => of_numeric(*precision, *scale).map(Some),
        (Time | Timetz | Timestamp | Timestamptz, [digits]) if *digits >= 0 => {
            Ok(Some((*digits).min(SECOND_DIGITS_MAX.into()) as u32))
        }
        (Varchar | Bpchar | Numeric | Time | Timetz | Timestamp | Timestamptz, _) => {
            invalid("invalid type modifier".to_string())
        }
        _ => {
            let message = format!("type modifier is not allowed for type \"{name}\"");
            Err(Error::syntax(message))
        }
    }
}

fn of_numeric(precision: i64, scale: i64) -> Result<u32> {
    const MAX: i64 = NUMERIC_DIGITS_MAX;
    if !(1..=MAX).contains(&precision) {
        let message = format!("NUMERIC precision {precision} must be between 1 and {MAX}");
        return Err(Error::invalid_parameter(message));
    }
    if !(-MAX..=MAX).contains(&scale) {
        let message = format!("NUMERIC scale {scale} must be between -{MAX} and {MAX}");
        return Err(Error::invalid_parameter(message));
    }
    Ok((precision << 16 | scale & 0x7ff) as u32)
}

/// The parts of a numeric's modifier. The scale has 11 bits and a sign.
pub(crate) fn precision_and_scale(modifier: u32) -> (i64, i64) {
    let modifier = i64::from(modifier);
    (modifier >> 16, ((modifier & 0x7ff) ^ 1024) - 1024)
}

pub(super) fn of_interval(
    fields: Option<&IntervalFields>,
    precision: Option<u64>,
) -> Result<Option<u32>> {
    let known = INTERVAL_FIELDS.iter().find(|(sql, ..)| Some(sql) == fields);
    let bits = known.map_or(ALL_FIELDS, |(_, bits, _)| *bits);
    match precision {
        None if bits == ALL_FIELDS => Ok(None),
        None => Ok(Some(bits << 16 | FULL_PRECISION)),
        Some(_) if bits & SECOND == 0 => Err(Error::syntax(
            "only the seconds of an interval have a precision",
        )),
        Some(digits) => Ok(Some(
            bits << 16 | digits.min(SECOND_DIGITS_MAX.into()) as u32,
        )),
    }
}

/// The fields and the precision that an interval's modifier stands for.
pub fn interval_modifier(modifier: u32) -> Modifier {
    let known = INTERVAL_FIELDS
        .iter()
        .find(|(_, bits, _)| *bits == modifier >> 16);
    Modifier {
        fields: known.map_or(Fields::ToSecond, |(.., fields)| *fields),
        precision: (modifier & FULL_PRECISION).min(SECOND_DIGITS_MAX),
    }
}

fn interval_name(modifier: u32) -> String {
    let known = INTERVAL_FIELDS
        .iter()
        .find(|(_, bits, _)| *bits == modifier >> 16);
    let name = match known {
        Some((fields, ..)) => format!("interval {fields}").to_lowercase(),
        None => "interval".to_string(),
    };
    match modifier & FULL_PRECISION {
        FULL_PRECISION => name,
        digits => format!("{name}({digits})"),
    }
}
