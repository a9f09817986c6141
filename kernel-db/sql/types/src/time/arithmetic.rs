//! Arithmetic on dates and timestamps, and their construction from numbers.

use super::{
    Civil, INFINITY, LAST, MICROS_PER_DAY, MICROS_PER_HOUR, MICROS_PER_MINUTE, MINUS_INFINITY,
    Zone, check_date, check_timestamp, is_finite, is_finite_date,
};
use crate::{Value, interval};
use kernel_base::error::{Error, Result};

/// Months, days and microseconds of an interval.
pub type Span = (i32, i32, i64);

/// Adds an interval to a timestamp without time zone, or to one in UTC.
pub fn add_interval(micros: i64, months: i32, days: i32, more: i64) -> Result<i64> {
    add_in_zone(micros, (months, days, more), || Zone::UTC)
}

/// Adds months, then days, by the calendar of a zone, and then microseconds. A day that the new
/// month does not have becomes its last. The zone is asked for only if it matters.
pub fn add_in_zone(mut at: i64, (months, days, more): Span, zone: fn() -> Zone) -> Result<i64> {
    if !is_finite(at) {
        return Ok(at);
    }
    if months != 0 {
        let zone = zone();
        let mut local = zone.civil(at);
        let month = local.year * 12 + local.month - 1 + i64::from(months);
        (local.year, local.month) = (month.div_euclid(12), month.rem_euclid(12) + 1);
        local.day = local.day.min(local.days_in_month());
        at = zone.instant(&local)?;
    }
    if days != 0 {
        let zone = zone();
        let local = zone.civil(at);
        let date = Civil::from_days(local.days() + i64::from(days));
        at = zone.instant(&Civil {
            time: local.time,
            ..date
        })?;
    }
    check_timestamp(i128::from(at) + i128::from(more))
}

pub fn add_days(date: i32, days: i64) -> Result<i32> {
    match is_finite_date(date) {
        true => check_date(i64::from(date) + days),
        false => Ok(date),
    }
}

/// Adds to a time of day, modulo 24 hours.
pub fn add_to_time(time: i64, micros: i64) -> i64 {
    (time + micros % MICROS_PER_DAY).rem_euclid(MICROS_PER_DAY)
}

/// `a - b` as an interval of days and microseconds.
pub fn difference(a: i64, b: i64) -> Result<Value> {
    if !is_finite(a) || !is_finite(b) {
        return Err(Error::new(
            sqlstate::DATETIME_FIELD_OVERFLOW,
            "cannot subtract infinite timestamps",
        ));
    }
    interval::from_micros(a.checked_sub(b).ok_or_else(interval::out_of_range)?)
}

/// `a - b` field by field, in years, months and days of the calendar of `zone`.
pub fn age(a: i64, b: i64, zone: &Zone) -> Result<Value> {
    if !is_finite(a) || !is_finite(b) {
        return Err(super::out_of_range());
    }
    let (late, early) = (zone.civil(a.max(b)), zone.civil(a.min(b)));
    let time = late.time - early.time;
    let mut days = late.day - early.day + time.div_euclid(MICROS_PER_DAY);
    let mut months = (late.year - early.year) * 12 + late.month - early.month;
    while days < 0 {
        days += early.days_in_month();
        months -= 1;
    }
    let sign = if a < b { -1 } else { 1 };
    interval::make(
        sign * months,
        sign * days,
        sign * time.rem_euclid(MICROS_PER_DAY),
    )
}

/// `date_bin`: the start of the bin that holds `at`. Bins of length `stride` start at `origin`.
pub fn bin((months, days, micros): Span, at: i64, origin: i64) -> Result<i64> {
    if !is_finite(at) {
        return Ok(at);
    }
    if !is_finite(origin) {
        return Err(Error::new(
            sqlstate::DATETIME_FIELD_OVERFLOW,
            "origin out of range",
        ));
    }
    if months != 0 {
        let message = "timestamps cannot be binned into intervals containing months or years";
        return Err(Error::new(sqlstate::FEATURE_NOT_SUPPORTED, message));
    }
    let stride = i64::try_from(interval::length(0, days, micros));
    let stride = stride.map_err(|_| interval::out_of_range())?;
    if stride <= 0 {
        return Err(Error::new(
            sqlstate::DATETIME_FIELD_OVERFLOW,
            "stride must be greater than zero",
        ));
    }
    let distance = at.checked_sub(origin).ok_or_else(interval::out_of_range)?;
    check_timestamp(i128::from(at) - i128::from(distance.rem_euclid(stride)))
}

/// to_timestamp(double precision).
pub fn from_seconds(seconds: f64) -> Result<i64> {
    if seconds.is_nan() {
        return Err(Error::new(
            sqlstate::DATETIME_FIELD_OVERFLOW,
            "timestamp cannot be NaN",
        ));
    }
    if seconds.is_infinite() {
        return Ok(if seconds > 0.0 {
            INFINITY
        } else {
            MINUS_INFINITY
        });
    }
    let micros = (seconds * 1e6).round_ties_even();
    if micros.abs() > LAST as f64 {
        let seconds = crate::text::float_text(seconds);
        return Err(Error::new(
            sqlstate::DATETIME_FIELD_OVERFLOW,
            format!("timestamp out of range: \"{seconds}\""),
        ));
    }
    check_timestamp(micros as i128)
}

/// `make_date`. A negative year is a year before Christ.
pub fn make_date(year: i64, month: i64, day: i64) -> Result<i32> {
    let date = Civil::date(year + i64::from(year < 0), month, day);
    if year == 0 || !date.is_valid_date() {
        let message = format!("date field value out of range: {year}-{month:02}-{day:02}");
        return Err(Error::new(sqlstate::DATETIME_FIELD_OVERFLOW, message));
    }
    check_date(date.days())
}

pub fn make_time(hour: i64, minute: i64, seconds: f64) -> Result<i64> {
    let micros = (seconds * 1e6).round_ties_even();
    if (0..=24).contains(&hour) && (0..60).contains(&minute) && (0.0..=60e6).contains(&micros) {
        let time = hour * MICROS_PER_HOUR + minute * MICROS_PER_MINUTE + micros as i64;
        if time <= MICROS_PER_DAY {
            return Ok(time);
        }
    }
    let message = format!("time field value out of range: {hour}:{minute:02}:{seconds:02}");
    Err(Error::new(sqlstate::DATETIME_FIELD_OVERFLOW, message))
}

/// `make_interval` from years, months, weeks, days, hours and minutes, and seconds.
pub fn make_interval(whole: [i64; 6], seconds: f64) -> Result<Value> {
    let [years, months, weeks, days, hours, minutes] = whole;
    let micros = (seconds * 1e6).round_ties_even();
    let clock = i128::from(hours * 60 + minutes) * i128::from(MICROS_PER_MINUTE);
    match i64::try_from(clock.saturating_add(micros as i128)) {
        Ok(total) if micros.is_finite() => {
            interval::make(years * 12 + months, weeks * 7 + days, total)
        }
        _ => Err(interval::out_of_range()),
    }
}

/// Moves whole multiples of `size` from `small` to `large`, and gives both the same sign.
fn carry(large: i64, small: i64, size: i64) -> (i64, i64) {
    let total = i128::from(large) * i128::from(size) + i128::from(small);
    (
        (total / i128::from(size)) as i64,
        (total % i128::from(size)) as i64,
    )
}

pub fn justify_hours((months, days, micros): Span) -> Result<Value> {
    let (days, micros) = carry(days.into(), micros, MICROS_PER_DAY);
    interval::make(months.into(), days, micros)
}

pub fn justify_days((months, days, micros): Span) -> Result<Value> {
    let (months, days) = carry(months.into(), days.into(), 30);
    interval::make(months, days, micros)
}

pub fn justify_interval((months, days, micros): Span) -> Result<Value> {
    let (days, micros) = carry(
        i64::from(months) * 30 + i64::from(days),
        micros,
        MICROS_PER_DAY,
    );
    interval::make(days / 30, days % 30, micros)
}
