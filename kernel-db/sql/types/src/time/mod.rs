//! Dates, times of day and timestamps, on plain integers.
//!
//! * A date counts days since 1970-01-01 in the proleptic Gregorian calendar.
//! * A time counts microseconds since midnight, up to 24:00:00 inclusive.
//! * A timestamp counts microseconds since 1970-01-01 00:00. With a time zone it is an instant in
//!   UTC; without one it is a reading of a local clock.
//! * An offset counts seconds east of Greenwich.
//!
//! The smallest and the largest integer of a date or timestamp are the two infinities. Whatever
//! depends on the session's settings reads them from [`style`].

pub mod arithmetic;
mod civil;
pub mod fields;
mod parse;
pub mod style;
pub mod template;
mod write;
mod zone;

#[cfg(test)]
mod tests;

pub use arithmetic::{add_interval, difference, from_seconds};
pub use civil::Civil;
pub use parse::{
    offset_today, parse, parse_date, parse_offset, parse_time, parse_timestamp, parse_timetz,
};
pub use write::{
    write, write_date, write_fraction, write_iso_8601, write_time, write_timestamp, write_timetz,
};
pub use zone::{Zone, ZoneName, zone_names};

use super::interval::{MICROS_PER_DAY, MICROS_PER_SECOND};
use kernel_base::error::{Error, Result};

/// The two infinite timestamps.
pub const INFINITY: i64 = i64::MAX;
pub const MINUS_INFINITY: i64 = i64::MIN;

const MICROS_PER_MINUTE: i64 = 60 * MICROS_PER_SECOND;
const MICROS_PER_HOUR: i64 = 60 * MICROS_PER_MINUTE;

/// The Julian day of 1970-01-01. Julian day 0, 4714-11-24 BC, is the first valid date.
const JULIAN_EPOCH: i64 = 2_440_588;
/// 5874897-12-31, as in PostgreSQL.
const LAST_DATE: i64 = 2_147_483_493 - JULIAN_EPOCH;
const FIRST: i64 = -JULIAN_EPOCH * MICROS_PER_DAY;
/// In the year 294247. PostgreSQL counts from 2000, so its range ends 29 years later.
const LAST: i64 = i64::MAX - 1;

pub fn out_of_range() -> Error {
    Error::new(sqlstate::DATETIME_FIELD_OVERFLOW, "timestamp out of range")
}

/// A finite timestamp, or 22008.
pub fn check_timestamp(micros: i128) -> Result<i64> {
    match i64::try_from(micros) {
        Ok(micros) if (FIRST..=LAST).contains(&micros) => Ok(micros),
        _ => Err(out_of_range()),
    }
}

/// A finite date, or 22008.
pub fn check_date(days: i64) -> Result<i32> {
    match (-JULIAN_EPOCH..=LAST_DATE).contains(&days) {
        true => Ok(days as i32),
        false => Err(Error::new(
            sqlstate::DATETIME_FIELD_OVERFLOW,
            "date out of range",
        )),
    }
}

/// A time of day, or 22008.
pub fn check_time(micros: i64) -> Result<i64> {
    match (0..=MICROS_PER_DAY).contains(&micros) {
        true => Ok(micros),
        false => Err(Error::new(
            sqlstate::DATETIME_FIELD_OVERFLOW,
            "time out of range",
        )),
    }
}

pub fn is_finite(micros: i64) -> bool {
    micros != INFINITY && micros != MINUS_INFINITY
}

pub fn is_finite_date(days: i32) -> bool {
    days != i32::MAX && days != i32::MIN
}

/// Rounds a time or timestamp to `precision` digits of a second.
pub fn round(micros: i64, precision: u32) -> i64 {
    /// PostgreSQL rounds halves away from its own epoch, 2000-01-01.
    const PIVOT: i64 = 946_684_800 * MICROS_PER_SECOND;
    if precision >= 6 || !is_finite(micros) {
        return micros;
    }
    let unit = 10_i64.pow(6 - precision);
    let rest = micros.rem_euclid(unit);
    let halves_up = micros >= PIVOT || (0..=MICROS_PER_DAY).contains(&micros);
    let down = micros - rest;
    match rest * 2 > unit || rest * 2 == unit && halves_up {
        true => down.checked_add(unit).unwrap_or(down),
        false => down,
    }
}

/// Midnight of a date, as a timestamp without time zone.
pub fn midnight(days: i32) -> Result<i64> {
    match days {
        i32::MAX => Ok(INFINITY),
        i32::MIN => Ok(MINUS_INFINITY),
        _ => check_timestamp(i128::from(days) * i128::from(MICROS_PER_DAY)).map_err(|_| {
            Error::new(
                sqlstate::DATETIME_FIELD_OVERFLOW,
                "date out of range for timestamp",
            )
        }),
    }
}

/// The date of a timestamp without time zone.
pub fn date_of(micros: i64) -> i32 {
    match micros {
        INFINITY => i32::MAX,
        MINUS_INFINITY => i32::MIN,
        _ => micros.div_euclid(MICROS_PER_DAY) as i32,
    }
}

/// The time of day of a timestamp without time zone. An infinity has none.
pub fn time_of(micros: i64) -> Option<i64> {
    is_finite(micros).then(|| micros.rem_euclid(MICROS_PER_DAY))
}
