//! `to_char` of timestamps and intervals.

use std::fmt::Write;

use super::Key::*;
use super::{Case, Item, Pattern, ROMAN_MONTHS, items, ordinal_suffix};
use crate::size::check_size;
use crate::time::arithmetic::Span;
use crate::time::civil::{MONTHS, WEEKDAYS, clock};
use crate::time::write::write_offset;
use crate::time::{Civil, JULIAN_EPOCH, MICROS_PER_SECOND, Zone, is_finite};
use kernel_base::error::{Error, Result};

/// The fields to show. Those of an interval may be zero or negative.
struct Subject {
    civil: Civil,
    is_interval: bool,
    offset: i32,
    zone_name: String,
}

/// Formats a timestamp, which has a time zone if `zone` is given. The result is NULL for an
/// infinity or an empty template.
pub fn format_timestamp(
    micros: i64,
    zone: Option<&Zone>,
    template: &str,
) -> Result<Option<String>> {
    if !is_finite(micros) {
        return Ok(None);
    }
    let offset = zone.map_or(0, |zone| zone.offset_at(micros));
    let zone_name = zone
        .map(|zone| zone.abbreviation_at(micros))
        .unwrap_or_default();
    let civil = Civil::shifted(micros, offset);
    Subject {
        civil,
        is_interval: false,
        offset,
        zone_name,
    }
    .format(template)
}

pub fn format_interval((months, days, time): Span, template: &str) -> Result<Option<String>> {
    let months = i64::from(months);
    let civil = Civil {
        time,
        ..Civil::date(months / 12, months % 12, days.into())
    };
    Subject {
        civil,
        is_interval: true,
        offset: 0,
        zone_name: String::new(),
    }
    .format(template)
}

impl Subject {
    fn format(&self, template: &str) -> Result<Option<String>> {
        let mut out = String::new();
        for item in items(template) {
            match item {
                Item::Plain(character) | Item::Quoted(character) => out.push(character),
                Item::Pattern(pattern) => self.write(&pattern, &mut out)?,
            }
            check_size(out.len())?;
        }
        Ok((!template.is_empty()).then_some(out))
    }

    fn write(&self, pattern: &Pattern, out: &mut String) -> Result<()> {
        let needs_date = matches!(
            pattern.key,
            Era(_)
                | DayName(_)
                | MonthName(_)
                | Weekday
                | IsoWeekday
                | Offset
                | OffsetHour
                | OffsetMinute
                | ZoneName
        );
        if self.is_interval && needs_date {
            return Err(Error::new(
                sqlstate::INVALID_DATETIME_FORMAT,
                "invalid format specification for an interval value",
            )
            .hint("Intervals are not tied to specific calendar dates."));
        }
        let start = out.len();
        let Some((number, digits)) = self.number(pattern) else {
            self.write_name(pattern, out);
            match pattern.case {
                Case::Upper => out[start..].make_ascii_uppercase(),
                Case::Lower => out[start..].make_ascii_lowercase(),
                Case::Capitalized => {}
            }
            return Ok(());
        };
        // PostgreSQL counts the sign of a day as one of its digits.
        let sign = usize::from(number < 0 && !matches!(pattern.key, Day | DayOfYear | Fraction(_)));
        let padded = !pattern.fill || matches!(pattern.key, Fraction(_));
        let width = if padded { digits as usize + sign } else { 0 };
        let _ = match pattern.key {
            YearWithComma => write!(out, "{},{:03}", number / 1000, number % 1000),
            _ => write!(out, "{number:0width$}"),
        };
        if let Some(case) = pattern.ordinal {
            let end = out.len();
            out.push_str(ordinal_suffix(&out[start..]));
            if case == Case::Upper {
                out[end..].make_ascii_uppercase();
            }
        }
        Ok(())
    }

    /// The value of a numeric pattern, and the digits that it is padded to.
    fn number(&self, pattern: &Pattern) -> Option<(i64, u32)> {
        let date = &self.civil;
        let (hour, minute, micros) = clock(date.time);
        let year = |year: i64, digits: u32| {
            let year = if year > 0 || self.is_interval {
                year
            } else {
                1 - year
            };
            (
                if digits < 4 {
                    year % 10_i64.pow(digits)
                } else {
                    year
                },
                digits,
            )
        };
        let day_of_year = || match self.is_interval {
            true => (date.year * 12 + date.month) * 30 + date.day,
            false => date.day_of_year(),
        };
        Some(match pattern.key {
            Century if self.is_interval => (date.year / 100, 2),
            Century => (date.period(100), 2),
            DayOfYear => (day_of_year(), 3),
            Day => (date.day, 2),
            Weekday => (date.weekday() + 1, 1),
            Fraction(digits) => (micros % MICROS_PER_SECOND / 10_i64.pow(6 - digits), digits),
            Hour24 => (hour, 2),
            Hour12 => (if hour % 12 == 0 { 12 } else { hour % 12 }, 2),
            IsoDayOfYear => ((date.iso_week().1 - 1) * 7 + date.iso_weekday(), 3),
            IsoWeekday => (date.iso_weekday(), 1),
            IsoWeek => (date.iso_week().1, 2),
            IsoYear(digits) => year(date.iso_week().0, digits),
            Year(digits) => year(date.year, digits),
            YearWithComma => year(date.year, 4),
            Julian => (date.days() + JULIAN_EPOCH, 1),
            Minute => (minute, 2),
            Month => (date.month, 2),
            Quarter if date.month != 0 => ((date.month - 1) / 3 + 1, 1),
            SecondOfDay => (date.time / MICROS_PER_SECOND, 1),
            Second => (micros / MICROS_PER_SECOND, 2),
            Week => ((day_of_year() - 1) / 7 + 1, 2),
            WeekOfMonth => ((date.day - 1) / 7 + 1, 1),
            _ => return None,
        })
    }

    fn write_name(&self, pattern: &Pattern, out: &mut String) {
        let date = &self.civil;
        let mut name = |name: &str, width: usize| {
            let width = if pattern.fill || pattern.translated {
                0
            } else {
                width
            };
            let _ = write!(out, "{name:width$}");
        };
        // The months of a negative interval count back from December. Whole years end at January.
        let is_negative = date.month < 0 || date.month == 0 && date.year < 0;
        let month = (date.month - i64::from(!is_negative)).rem_euclid(12) as usize;
        let (sign, offset) = (if self.offset < 0 { '-' } else { '+' }, self.offset.abs());
        match pattern.key {
            Era(dots) => name(
                [["AD", "A.D."], ["BC", "B.C."]][usize::from(date.year <= 0)][usize::from(dots)],
                0,
            ),
            Meridiem(dots) => {
                let afternoon = clock(date.time).0 % 24 >= 12;
                name(
                    [["AM", "A.M."], ["PM", "P.M."]][usize::from(afternoon)][usize::from(dots)],
                    0,
                );
            }
            DayName(true) => name(WEEKDAYS[date.weekday() as usize], 9),
            DayName(false) => name(&WEEKDAYS[date.weekday() as usize][..3], 0),
            MonthName(true) => name(MONTHS[month], 9),
            MonthName(false) => name(&MONTHS[month][..3], 0),
            RomanMonth if date.month != 0 || date.year != 0 => name(ROMAN_MONTHS[month], 4),
            ZoneName => name(&self.zone_name, 0),
            OffsetHour => name(&format!("{sign}{:02}", offset / 3600), 0),
            OffsetMinute => name(&format!("{:02}", offset / 60 % 60), 0),
            Offset => {
                let start = out.len();
                write_offset(out, self.offset / 60 * 60, false);
                if pattern.fill && offset < 36_000 {
                    out.remove(start + 1);
                }
            }
            _ => {}
        }
    }
}
