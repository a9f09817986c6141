//! Input, output and casts of the date and time types. [`crate::time`] has the calendar.

use bytes::{BufMut, BytesMut};

use crate::binary::{fixed, malformed};
use crate::{DataType, Value, interval, time};
use kernel_base::error::{Error, Result};

/// From the Unix epoch to 2000-01-01, where PostgreSQL's binary format counts from.
const POSTGRES_EPOCH_DAYS: i32 = 10_957;
const POSTGRES_EPOCH_MICROS: i64 = POSTGRES_EPOCH_DAYS as i64 * interval::MICROS_PER_DAY;
/// The offset of a time zone is less than this many seconds.
const OFFSET_LIMIT: u32 = 16 * 3600;

pub(super) fn parse(text: &str, to: DataType) -> Result<Value> {
    parse_at(text, to, None)
}

/// With the transaction's time, `now`, `today` and the like are valid input.
pub fn parse_at(text: &str, to: DataType, now: Option<i64>) -> Result<Value> {
    Ok(match to {
        DataType::Date => Value::Date(time::parse_date(text, now)?),
        DataType::Time => Value::Time(time::parse_time(text, now)?),
        DataType::Timetz => {
            let (micros, offset) = time::parse_timetz(text, now)?;
            Value::Timetz { micros, offset }
        }
        DataType::Timestamp => Value::Timestamp(time::parse_timestamp(text, now)?),
        DataType::Timestamptz => Value::Timestamptz(time::parse(text, now)?),
        _ => interval::parse(text)?,
    })
}

/// Whether the value of a literal depends on the transaction's time or the session's time zone.
pub fn depends_on_session(text: &str, to: DataType) -> bool {
    time::style::if_independent(|| to.parse(text)).is_none()
}

/// Whether a literal is written with `now`, `today`, `tomorrow` or `yesterday`.
pub fn is_relative(text: &str, to: DataType) -> bool {
    let is_valid = |now| parse_at(text, to, now).is_ok();
    to.category() == crate::Category::DateTime && !is_valid(None) && is_valid(Some(0))
}

pub fn write(value: &Value, out: &mut String) {
    match *value {
        Value::Date(days) => time::write_date(out, days),
        Value::Time(micros) => time::write_time(out, micros),
        Value::Timetz { micros, offset } => time::write_timetz(out, micros, offset),
        Value::Timestamp(micros) => time::write_timestamp(out, micros),
        Value::Timestamptz(micros) => time::write(out, micros),
        Value::Interval {
            months,
            days,
            micros,
        } => interval::write(out, months, days, micros),
        _ => {}
    }
}

pub fn send(value: &Value, out: &mut BytesMut) {
    match *value {
        Value::Date(days @ (i32::MIN | i32::MAX)) => out.put_i32(days),
        Value::Date(days) => out.put_i32(days.saturating_sub(POSTGRES_EPOCH_DAYS)),
        Value::Time(micros) => out.put_i64(micros),
        Value::Timetz { micros, offset } => {
            out.put_i64(micros);
            out.put_i32(-offset);
        }
        Value::Timestamp(micros) | Value::Timestamptz(micros) => match time::is_finite(micros) {
            true => out.put_i64(micros.saturating_sub(POSTGRES_EPOCH_MICROS)),
            false => out.put_i64(micros),
        },
        Value::Interval {
            months,
            days,
            micros,
        } => {
            out.put_i64(micros);
            out.put_i32(days);
            out.put_i32(months);
        }
        _ => {}
    }
}

pub(super) fn receive(bytes: &[u8], to: DataType) -> Result<Value> {
    if to == DataType::Date {
        return Ok(Value::Date(match i32::from_be_bytes(fixed(bytes)?) {
            days @ (i32::MIN | i32::MAX) => days,
            days => time::check_date(i64::from(days) + i64::from(POSTGRES_EPOCH_DAYS))?,
        }));
    }
    let (micros, rest) = bytes.split_first_chunk::<8>().ok_or_else(malformed)?;
    let micros = i64::from_be_bytes(*micros);
    let timestamp = || match time::is_finite(micros) {
        true => time::check_timestamp(i128::from(micros) + i128::from(POSTGRES_EPOCH_MICROS)),
        false => Ok(micros),
    };
    Ok(match (to, rest.len()) {
        (DataType::Time, 0) => Value::Time(time::check_time(micros)?),
        (DataType::Timetz, 4) => {
            let west = i32::from_be_bytes(fixed(rest)?);
            if west.unsigned_abs() >= OFFSET_LIMIT {
                return Err(Error::new(
                    sqlstate::INVALID_TIME_ZONE_DISPLACEMENT_VALUE,
                    "time zone displacement out of range",
                ));
            }
            Value::Timetz {
                micros: time::check_time(micros)?,
                offset: -west,
            }
        }
        (DataType::Timestamp, 0) => Value::Timestamp(timestamp()?),
        (DataType::Timestamptz, 0) => Value::Timestamptz(timestamp()?),
        (DataType::Interval, 8) => Value::Interval {
            micros,
            days: i32::from_be_bytes(fixed(&rest[..4])?),
            months: i32::from_be_bytes(fixed(&rest[4..])?),
        },
        _ => return Err(malformed()),
    })
}

/// A `timetz` sorts by its time in UTC, then by its zone's seconds west of UTC.
pub fn timetz_order(micros: i64, offset: i32) -> (i64, i32) {
    let utc = micros.saturating_sub(i64::from(offset) * interval::MICROS_PER_SECOND);
    (utc, offset.saturating_neg())
}

/// Rounds a time or a timestamp to `precision` digits of a second.
pub fn round(mut value: Value, precision: u32) -> Value {
    if let Value::Time(micros)
    | Value::Timetz { micros, .. }
    | Value::Timestamp(micros)
    | Value::Timestamptz(micros) = &mut value
    {
        *micros = time::round(*micros, precision);
    }
    value
}

/// A cast from one date or time type to another. `now` is the transaction's time.
pub fn cast(value: &Value, to: DataType, now: Option<i64>) -> Result<Value> {
    use DataType::{Date, Time, Timestamp, Timestamptz, Timetz};
    let zone = time::style::zone;
    Ok(match (value, to) {
        (&Value::Date(days), Timestamp) => Value::Timestamp(time::midnight(days)?),
        (&Value::Date(days), Timestamptz) => {
            Value::Timestamptz(zone().to_utc(time::midnight(days)?)?)
        }
        (&Value::Timestamp(at), Date) => Value::Date(time::date_of(at)),
        (&Value::Timestamp(at), Time) => time::time_of(at).map_or(Value::Null, Value::Time),
        (&Value::Timestamp(at), Timestamptz) => Value::Timestamptz(zone().to_utc(at)?),
        (&Value::Timestamptz(at), Timestamp) => Value::Timestamp(zone().to_local(at)?),
        (&Value::Timestamptz(at), Date | Time) => {
            cast(&Value::Timestamp(zone().to_local(at)?), to, now)?
        }
        (&Value::Timestamptz(at), Timetz) => match time::time_of(zone().to_local(at)?) {
            Some(micros) => Value::Timetz {
                micros,
                offset: zone().offset_at(at),
            },
            None => Value::Null,
        },
        (&Value::Time(micros), DataType::Interval) => interval::make(0, 0, micros)?,
        (&Value::Time(micros), Timetz) => Value::Timetz {
            micros,
            offset: time::offset_today(&zone(), micros, now)?,
        },
        (&Value::Timetz { micros, .. }, Time) => Value::Time(micros),
        (&Value::Interval { micros, .. }, Time) => {
            Value::Time(micros.rem_euclid(interval::MICROS_PER_DAY))
        }
        _ => return Err(crate::cast::cannot_cast(value.data_type(), to)),
    })
}
