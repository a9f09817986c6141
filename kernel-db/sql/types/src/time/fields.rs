//! `extract` and `date_trunc`.

use super::arithmetic::Span;
use super::civil::clock;
use super::{
    Civil, JULIAN_EPOCH, MICROS_PER_DAY, MICROS_PER_HOUR, MICROS_PER_MINUTE, MICROS_PER_SECOND,
    Zone, check_timestamp, is_finite, is_finite_date,
};
use crate::{Value, interval};
use kernel_base::error::{Error, Result};

#[derive(Clone, Copy, PartialEq, Eq)]
enum Field {
    Microsecond,
    Millisecond,
    Second,
    Minute,
    Hour,
    Day,
    Week,
    Month,
    Quarter,
    Year,
    Decade,
    Century,
    Millennium,
    Offset,
    OffsetHour,
    OffsetMinute,
    Epoch,
    Julian,
    Weekday,
    IsoWeekday,
    DayOfYear,
    IsoYear,
}

use Field::*;

/// A field as a call names it, and the type that the call is about.
struct Request<'a> {
    field: Field,
    name: String,
    type_name: &'a str,
}

impl<'a> Request<'a> {
    fn new(name: &str, type_name: &'a str) -> Result<Self> {
        let name = name.to_ascii_lowercase();
        // PostgreSQL compares the first ten letters.
        let field = match name.get(..10).unwrap_or(&name) {
            "us" | "usec" | "usecs" | "usecond" | "useconds" | "microsecon" => Microsecond,
            "ms" | "msec" | "msecs" | "msecond" | "mseconds" | "millisecon" => Millisecond,
            "s" | "sec" | "secs" | "second" | "seconds" => Second,
            "m" | "min" | "mins" | "minute" | "minutes" => Minute,
            "h" | "hr" | "hrs" | "hour" | "hours" => Hour,
            "d" | "day" | "days" => Day,
            "w" | "week" | "weeks" => Week,
            "mon" | "mons" | "month" | "months" => Month,
            "qtr" | "quarter" => Quarter,
            "y" | "yr" | "yrs" | "year" | "years" => Year,
            "dec" | "decs" | "decade" | "decades" => Decade,
            "c" | "cent" | "century" | "centuries" => Century,
            "mil" | "mils" | "millennia" | "millennium" => Millennium,
            "timezone" => Offset,
            "timezone_h" => OffsetHour,
            "timezone_m" => OffsetMinute,
            "epoch" => Epoch,
            "j" | "jd" | "julian" => Julian,
            "dow" => Weekday,
            "isodow" => IsoWeekday,
            "doy" => DayOfYear,
            "isoyear" => IsoYear,
            _ => return Err(unrecognized(&name, type_name)),
        };
        Ok(Self {
            field,
            name,
            type_name,
        })
    }

    fn unsupported(&self) -> Error {
        let message = format!(
            "unit \"{}\" not supported for type {}",
            self.name, self.type_name
        );
        Error::new(sqlstate::FEATURE_NOT_SUPPORTED, message)
    }

    /// The error for a field that is no unit of time.
    fn cannot_truncate(&self) -> Error {
        match self.field {
            Week | Offset | OffsetHour | OffsetMinute => self.unsupported(),
            _ => unrecognized(&self.name, self.type_name),
        }
    }

    /// A field of an infinite value: infinite if it grows with time, and NULL if it oscillates.
    fn of_infinity(&self, positive: bool) -> Extracted {
        match self.field {
            Year | Decade | Century | Millennium | Julian | IsoYear | Epoch => {
                Extracted::Infinite { positive }
            }
            _ => Extracted::Null,
        }
    }
}

fn unrecognized(name: &str, type_name: &str) -> Error {
    Error::invalid_parameter(format!(
        "unit \"{name}\" not recognized for type {type_name}"
    ))
}

fn timestamp_name(zone: Option<&Zone>) -> &'static str {
    match zone {
        Some(_) => "timestamp with time zone",
        None => "timestamp without time zone",
    }
}

/// The result of `extract`.
pub enum Extracted {
    /// Digits, and how many of them stand after the decimal point.
    Exact(i128, u8),
    /// A Julian day, and microseconds since midnight.
    JulianDay(i64, i64),
    Infinite {
        positive: bool,
    },
    Null,
}

impl Extracted {
    fn whole(number: i64) -> Self {
        Self::Exact(number.into(), 0)
    }

    /// As `extract` returns it.
    pub fn numeric(self) -> Result<Value> {
        Ok(match self {
            Self::Exact(digits, scale) => {
                Value::numeric(crate::numeric::Decimal::new(digits, scale.into()))
            }
            Self::JulianDay(day, time) => {
                let part = crate::numeric::divide(&time.into(), &MICROS_PER_DAY.into())?;
                Value::numeric(crate::numeric::add(&day.into(), &part)?)
            }
            Self::Infinite { positive } => {
                let text = if positive { "Infinity" } else { "-Infinity" };
                crate::text::from_text(text, crate::DataType::Numeric)?
            }
            Self::Null => Value::Null,
        })
    }

    /// As `date_part` returns it.
    pub fn float(self) -> Value {
        Value::Float8(match self {
            Self::Exact(digits, scale) => digits as f64 / 10_f64.powi(scale.into()),
            Self::JulianDay(day, time) => day as f64 + time as f64 / MICROS_PER_DAY as f64,
            Self::Infinite { positive: true } => f64::INFINITY,
            Self::Infinite { positive: false } => f64::NEG_INFINITY,
            Self::Null => return Value::Null,
        })
    }
}

fn of_clock(field: Field, micros: i64) -> Option<Extracted> {
    let (hour, minute, micros) = clock(micros);
    Some(match field {
        Microsecond => Extracted::whole(micros),
        Millisecond => Extracted::Exact(micros.into(), 3),
        Second => Extracted::Exact(micros.into(), 6),
        Minute => Extracted::whole(minute),
        Hour => Extracted::whole(hour),
        _ => return None,
    })
}

fn of_calendar(field: Field, date: &Civil) -> Option<Extracted> {
    let without_zero = |year: i64| if year > 0 { year } else { year - 1 };
    Some(Extracted::whole(match field {
        Day => date.day,
        Week => date.iso_week().1,
        Month => date.month,
        Quarter => (date.month + 2) / 3,
        Year => without_zero(date.year),
        Decade => date.year.div_euclid(10),
        Century => date.period(100),
        Millennium => date.period(1000),
        Julian => date.days() + JULIAN_EPOCH,
        Weekday => date.weekday(),
        IsoWeekday => date.iso_weekday(),
        DayOfYear => date.day_of_year(),
        IsoYear => without_zero(date.iso_week().0),
        _ => return None,
    }))
}

fn of_offset(field: Field, offset: Option<i32>) -> Option<Extracted> {
    let offset = i64::from(offset?);
    Some(Extracted::whole(match field {
        Offset => offset,
        OffsetHour => offset / 3600,
        OffsetMinute => offset / 60 % 60,
        _ => return None,
    }))
}

/// A field of a timestamp, which has a time zone if `zone` is given.
pub fn extract_timestamp(name: &str, micros: i64, zone: Option<&Zone>) -> Result<Extracted> {
    let request = Request::new(name, timestamp_name(zone))?;
    if !is_finite(micros) {
        return Ok(request.of_infinity(micros > 0));
    }
    let offset = zone.map(|zone| zone.offset_at(micros));
    let local = Civil::shifted(micros, offset.unwrap_or(0));
    match request.field {
        Epoch => Ok(Extracted::Exact(micros.into(), 6)),
        Julian => Ok(Extracted::JulianDay(
            local.days() + JULIAN_EPOCH,
            local.time,
        )),
        field => of_clock(field, local.time)
            .or_else(|| of_calendar(field, &local))
            .or_else(|| of_offset(field, offset))
            .ok_or_else(|| request.unsupported()),
    }
}

pub fn extract_date(name: &str, days: i32) -> Result<Extracted> {
    let request = Request::new(name, "date")?;
    let value = match request.field {
        Epoch => Extracted::whole(i64::from(days) * 86_400),
        field => of_calendar(field, &Civil::from_days(days.into()))
            .ok_or_else(|| request.unsupported())?,
    };
    Ok(if is_finite_date(days) {
        value
    } else {
        request.of_infinity(days > 0)
    })
}

/// A field of a time of day, which has a time zone if `offset` is given.
pub fn extract_time(name: &str, micros: i64, offset: Option<i32>) -> Result<Extracted> {
    let type_name = if offset.is_some() {
        "time with time zone"
    } else {
        "time without time zone"
    };
    let request = Request::new(name, type_name)?;
    let utc = micros - i64::from(offset.unwrap_or(0)) * MICROS_PER_SECOND;
    match request.field {
        Epoch => Ok(Extracted::Exact(utc.into(), 6)),
        field => of_clock(field, micros)
            .or_else(|| of_offset(field, offset))
            .ok_or_else(|| request.unsupported()),
    }
}

pub fn extract_interval(name: &str, (months, days, micros): Span) -> Result<Extracted> {
    let request = Request::new(name, "interval")?;
    let whole = match request.field {
        Day => days,
        Month => months % 12,
        Quarter => months % 12 / 3 + 1,
        Year => months / 12,
        Decade => months / 120,
        Century => months / 1200,
        Millennium => months / 12_000,
        Epoch => {
            // A year is 365.25 days here, as in PostgreSQL.
            let years = i128::from(months / 12) * 1_461 * i128::from(MICROS_PER_DAY) / 4;
            return Ok(Extracted::Exact(
                years + interval::length(months % 12, days, micros),
                6,
            ));
        }
        field => return of_clock(field, micros).ok_or_else(|| request.unsupported()),
    };
    Ok(Extracted::whole(whole.into()))
}

/// The length of a unit below a day, in microseconds.
fn clock_unit(field: Field) -> Option<i64> {
    match field {
        Microsecond => Some(1),
        Millisecond => Some(1000),
        Second => Some(MICROS_PER_SECOND),
        Minute => Some(MICROS_PER_MINUTE),
        Hour => Some(MICROS_PER_HOUR),
        _ => None,
    }
}

/// `date_trunc` of a timestamp, which has a time zone if `zone` is given.
pub fn truncate(name: &str, micros: i64, zone: Option<&Zone>) -> Result<i64> {
    if !is_finite(micros) {
        return Ok(micros);
    }
    let request = Request::new(name, timestamp_name(zone))?;
    let zone = zone.unwrap_or(&Zone::UTC);
    let local = zone.civil(micros);
    if let Some(unit) = clock_unit(request.field) {
        // The offset stays, so the two readings of a repeated hour stay apart.
        return check_timestamp(i128::from(micros) - i128::from(local.time % unit));
    }
    let Civil {
        year, month, day, ..
    } = local;
    zone.instant(&match request.field {
        Day => Civil::date(year, month, day),
        Week => Civil::from_days(local.days() + 1 - local.iso_weekday()),
        Month => Civil::date(year, month, 1),
        Quarter => Civil::date(year, (month - 1) / 3 * 3 + 1, 1),
        Year => Civil::date(year, 1, 1),
        Decade => Civil::date(year.div_euclid(10) * 10, 1, 1),
        Century => Civil::date((year - 1).div_euclid(100) * 100 + 1, 1, 1),
        Millennium => Civil::date((year - 1).div_euclid(1000) * 1000 + 1, 1, 1),
        _ => return Err(request.cannot_truncate()),
    })
}

pub fn truncate_interval(name: &str, (months, days, micros): Span) -> Result<Value> {
    let request = Request::new(name, "interval")?;
    let (months, days) = (i64::from(months), i64::from(days));
    let unit = match (request.field, clock_unit(request.field)) {
        (_, Some(unit)) => return interval::make(months, days, micros / unit * unit),
        (Day, _) => return interval::make(months, days, 0),
        (Month, _) => 1,
        (Quarter, _) => 3,
        (Year, _) => 12,
        (Decade, _) => 120,
        (Century, _) => 1200,
        (Millennium, _) => 12_000,
        _ => return Err(request.cannot_truncate()),
    };
    interval::make(months / unit * unit, 0, 0)
}
