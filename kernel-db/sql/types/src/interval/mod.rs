//! Intervals: months, days and microseconds kept apart, since months and days have no fixed length.

mod iso;
mod modifier;
mod parse;

use std::fmt::Write;

use super::Value;
use crate::errors::division_by_zero;
use kernel_base::error::{Error, Result};
pub use modifier::{Fields, Modifier};
pub use parse::{parse, parse_as};

pub const MICROS_PER_SECOND: i64 = 1_000_000;
pub const MICROS_PER_DAY: i64 = 86_400 * MICROS_PER_SECOND;
const DAYS_PER_MONTH: i64 = 30;

/// The length that comparisons use: a month is 30 days, a day 24 hours.
pub fn length(months: i32, days: i32, micros: i64) -> i128 {
    let days = i128::from(months) * i128::from(DAYS_PER_MONTH) + i128::from(days);
    days * i128::from(MICROS_PER_DAY) + i128::from(micros)
}

pub fn out_of_range() -> Error {
    Error::new(sqlstate::DATETIME_FIELD_OVERFLOW, "interval out of range")
}

/// An interval whose months and days fit.
pub fn make(months: i64, days: i64, micros: i64) -> Result<Value> {
    Ok(Value::Interval {
        months: i32::try_from(months).map_err(|_| out_of_range())?,
        days: i32::try_from(days).map_err(|_| out_of_range())?,
        micros,
    })
}

/// A span of microseconds with whole days split off, as timestamp subtraction gives it.
pub fn from_micros(micros: i64) -> Result<Value> {
    make(0, micros / MICROS_PER_DAY, micros % MICROS_PER_DAY)
}

type Parts = (i32, i32, i64);

pub fn add(a: Parts, b: Parts) -> Result<Value> {
    make(
        i64::from(a.0) + i64::from(b.0),
        i64::from(a.1) + i64::from(b.1),
        a.2.checked_add(b.2).ok_or_else(out_of_range)?,
    )
}

pub fn negate(a: Parts) -> Result<Value> {
    make(
        -i64::from(a.0),
        -i64::from(a.1),
        a.2.checked_neg().ok_or_else(out_of_range)?,
    )
}

/// interval_mul of timestamp.c: fractions of months go down to days, fractions of days to microseconds.
pub fn multiply(a: Parts, factor: f64) -> Result<Value> {
    let (months, days, micros) = (f64::from(a.0), f64::from(a.1), a.2 as f64);
    let whole_months = (months * factor).trunc();
    let mut whole_days = (days * factor).trunc();
    let month_days = round_micros((months * factor - whole_months) * DAYS_PER_MONTH as f64);
    let day_fraction = days * factor - whole_days + (month_days - month_days.trunc());
    let mut seconds = round_micros(day_fraction * 86_400.0);
    if seconds.abs() >= 86_400.0 {
        whole_days += (seconds / 86_400.0).trunc();
        seconds %= 86_400.0;
    }
    whole_days += month_days.trunc();
    let micros = (micros * factor + seconds * MICROS_PER_SECOND as f64).round_ties_even();
    let fits = |number: f64| number.is_finite() && number.abs() <= f64::from(i32::MAX);
    if !fits(whole_months) || !fits(whole_days) || micros.is_nan() || micros.abs() >= 9.2e18 {
        return Err(out_of_range());
    }
    make(whole_months as i64, whole_days as i64, micros as i64)
}

pub fn divide(a: Parts, divisor: f64) -> Result<Value> {
    if divisor == 0.0 {
        return Err(division_by_zero());
    }
    let (months, days, micros) = (f64::from(a.0), f64::from(a.1), a.2 as f64);
    let whole_months = (months / divisor).trunc();
    let mut whole_days = (days / divisor).trunc();
    let month_days = round_micros((months / divisor - whole_months) * DAYS_PER_MONTH as f64);
    let day_fraction = days / divisor - whole_days + (month_days - month_days.trunc());
    let mut seconds = round_micros(day_fraction * 86_400.0);
    if seconds.abs() >= 86_400.0 {
        whole_days += (seconds / 86_400.0).trunc();
        seconds %= 86_400.0;
    }
    whole_days += month_days.trunc();
    let micros = (micros / divisor + seconds * MICROS_PER_SECOND as f64).round_ties_even();
    if !micros.is_finite() || micros.abs() >= 9.2e18 {
        return Err(out_of_range());
    }
    make(whole_months as i64, whole_days as i64, micros as i64)
}

/// TSROUND: a double of seconds to whole microseconds.
fn round_micros(seconds: f64) -> f64 {
    (seconds * 1e6).round_ties_even() / 1e6
}

/// Writes in the session's style. The default is `1 year 2 mons -3 days +04:05:06.7`.
pub fn write(out: &mut String, months: i32, days: i32, micros: i64) {
    if super::time::style::iso_intervals() {
        return iso::write(out, (months, days, micros));
    }
    let start = out.len();
    let mut negative_before = false;
    for (number, unit) in [(months / 12, "year"), (months % 12, "mon"), (days, "day")] {
        if number == 0 {
            continue;
        }
        if out.len() > start {
            out.push(' ');
        }
        if negative_before && number > 0 {
            out.push('+');
        }
        let plural = if number == 1 { "" } else { "s" };
        let _ = write!(out, "{number} {unit}{plural}");
        negative_before = number < 0;
    }
    if micros == 0 && out.len() > start {
        return;
    }
    if out.len() > start {
        out.push(' ');
    }
    if micros < 0 {
        out.push('-');
    } else if negative_before {
        out.push('+');
    }
    let size = micros.unsigned_abs();
    let seconds = size / 1_000_000;
    let _ = write!(
        out,
        "{:02}:{:02}:{:02}",
        seconds / 3600,
        seconds / 60 % 60,
        seconds % 60
    );
    super::time::write_fraction(out, (size % 1_000_000) as u32);
}

#[cfg(test)]
mod tests {
    use super::*;

    fn shown(text: &str) -> String {
        let Value::Interval {
            months,
            days,
            micros,
        } = parse(text).unwrap()
        else {
            panic!()
        };
        let mut out = String::new();
        write(&mut out, months, days, micros);
        out
    }

    #[test]
    fn reads_and_prints() {
        for (input, output) in [
            ("5 s", "00:00:05"),
            ("5", "00:00:05"),
            ("1 day 02:03:04", "1 day 02:03:04"),
            ("1 2:03", "1 day 02:03:00"),
            ("-1 days", "-1 days"),
            ("1 month -1 day", "1 mon -1 days"),
            ("-1 month 1 day 1 hour", "-1 mons +1 day 01:00:00"),
            ("1.5 hours", "01:30:00"),
            ("1.5 days", "1 day 12:00:00"),
            ("14 months", "1 year 2 mons"),
            ("2 weeks ago", "-14 days"),
            ("100ms", "00:00:00.1"),
            ("0", "00:00:00"),
            ("-00:00:05", "-00:00:05"),
            ("-1 day -5 s", "-1 days -00:00:05"),
            ("100 hours", "100:00:00"),
            ("1h30m", "01:30:00"),
            ("1d2h3m4s", "1 day 02:03:04"),
            ("1-2", "1 year 2 mons"),
            ("-1-2 3 4:05", "-1 years -2 mons +3 days 04:05:00"),
            ("1-2 ago", "-1 years -2 mons"),
            ("PT30M", "00:30:00"),
            ("P1Y2M1W3DT4H5M6.5S", "1 year 2 mons 10 days 04:05:06.5"),
            ("P-1Y", "-1 years"),
            ("PT", "00:00:00"),
        ] {
            assert_eq!(shown(input), output, "{input}");
        }
        for bad in [
            "",
            "abc",
            "5 foo",
            "1 2 3",
            "ago",
            "1 day 1 day",
            "3 1-2",
            "1-2-3",
            "P",
            "p1d",
            "P1H",
        ] {
            assert_eq!(parse(bad).unwrap_err().sqlstate(), "22007", "{bad}");
        }
        assert_eq!(parse("1:99").unwrap_err().sqlstate(), "22015");
    }

    #[test]
    fn multiplies_with_fractions() {
        let Value::Interval {
            months,
            days,
            micros,
        } = multiply((1, 0, 0), 1.5).unwrap()
        else {
            panic!()
        };
        assert_eq!((months, days, micros), (1, 15, 0));
        let Value::Interval { days, micros, .. } = divide((0, 1, 0), 2.0).unwrap() else {
            panic!()
        };
        assert_eq!((days, micros), (0, MICROS_PER_DAY / 2));
        assert_eq!(
            multiply((i32::MAX, 0, 0), 2.0).unwrap_err().sqlstate(),
            "22008"
        );
    }
}
