//! Text input of intervals.
//!
//! Like PostgreSQL's, the parser reads from right to left: a unit is then known before its number.
//! Each field may be given once.

use super::{
    DAYS_PER_MONTH, Fields, MICROS_PER_DAY, MICROS_PER_SECOND, Modifier, Parts, out_of_range,
};
use crate::Value;
use kernel_base::error::{Error, Result};

const MICROS_PER_MINUTE: i64 = 60 * MICROS_PER_SECOND;
const MICROS_PER_HOUR: i64 = 60 * MICROS_PER_MINUTE;

/// Parses `1 day 02:03:04`, `-5 s`, `1h30m`, `1-2` (years and months), `1.5 hours ago` and the
/// like, where a bare number is seconds, and `P1Y2M3DT4H5M6S` of ISO 8601.
pub fn parse(text: &str) -> Result<Value> {
    parse_as(text, Modifier::NONE)
}

/// Parses a literal of a type with fields. The smallest field is the unit of a bare number.
pub fn parse_as(text: &str, modifier: Modifier) -> Result<Value> {
    let mut sum = Sum::default();
    let read = match text.strip_prefix('P') {
        Some(designated) => sum.read_iso(designated),
        None => sum.read(text, modifier.fields),
    };
    match read.and_then(|()| sum.parts()) {
        Ok(parts) => modifier.apply(parts),
        Err(Invalid::Syntax) => {
            let message = format!("invalid input syntax for type interval: \"{text}\"");
            Err(Error::new(sqlstate::INVALID_DATETIME_FORMAT, message))
        }
        Err(Invalid::Field) => {
            let message = format!("interval field value out of range: \"{text}\"");
            Err(Error::new(sqlstate::INTERVAL_FIELD_OVERFLOW, message))
        }
        Err(Invalid::Total) => Err(out_of_range()),
    }
}

enum Invalid {
    Syntax,
    /// One field is out of range.
    Field,
    /// Years and months together are out of range.
    Total,
}

type Parsed<T> = Result<T, Invalid>;

#[derive(Clone, Copy, PartialEq, Eq)]
enum Unit {
    Microsecond,
    Millisecond,
    Second,
    Minute,
    Hour,
    Day,
    Week,
    Month,
    Year,
    Decade,
    Century,
    Millennium,
}

impl Unit {
    fn named(word: &str) -> Option<Self> {
        Some(match word {
            "us" | "usec" | "usecs" | "usecond" | "useconds" | "microsecond" | "microseconds" => {
                Self::Microsecond
            }
            "ms" | "msec" | "msecs" | "msecond" | "mseconds" | "millisecond" | "milliseconds" => {
                Self::Millisecond
            }
            "s" | "sec" | "secs" | "second" | "seconds" => Self::Second,
            "m" | "min" | "mins" | "minute" | "minutes" => Self::Minute,
            "h" | "hr" | "hrs" | "hour" | "hours" => Self::Hour,
            "d" | "day" | "days" => Self::Day,
            "w" | "week" | "weeks" => Self::Week,
            "mon" | "mons" | "month" | "months" => Self::Month,
            "y" | "yr" | "yrs" | "year" | "years" => Self::Year,
            "dec" | "decs" | "decade" | "decades" => Self::Decade,
            "c" | "cent" | "century" | "centuries" => Self::Century,
            "mil" | "mils" | "millennium" | "millenniums" | "millennia" => Self::Millennium,
            _ => return None,
        })
    }

    fn smallest_of(fields: Fields) -> Self {
        match fields {
            Fields::Year => Self::Year,
            Fields::ToMonth => Self::Month,
            Fields::Day => Self::Day,
            Fields::ToHour => Self::Hour,
            Fields::ToMinute => Self::Minute,
            Fields::ToSecond | Fields::MinuteToSecond => Self::Second,
        }
    }

    /// This unit as a set of one.
    fn only(self) -> u16 {
        1 << self as u16
    }

    /// The set of this unit and all smaller ones.
    fn and_smaller(self) -> u16 {
        self.only() * 2 - 1
    }
}

/// A decimal number. Both parts have its sign.
#[derive(Clone, Copy)]
struct Number {
    whole: i128,
    fraction: f64,
}

impl Number {
    fn parse(token: &str) -> Parsed<Self> {
        let (sign, unsigned) = signed(token);
        let (whole, fraction) = unsigned.split_once('.').unwrap_or((unsigned, ""));
        if unsigned.is_empty() || !is_digits(fraction) {
            return Err(Invalid::Syntax);
        }
        let fraction: f64 = format!("0.{fraction}").parse().or(Err(Invalid::Syntax))?;
        Ok(Self {
            whole: sign * if whole.is_empty() { 0 } else { integer(whole)? },
            fraction: sign as f64 * fraction,
        })
    }
}

/// The fields read so far. The integers are too wide to overflow, so only `parts` checks ranges.
#[derive(Default)]
struct Sum {
    years: i128,
    months: i128,
    days: i128,
    micros: i128,
}

impl Sum {
    fn read(&mut self, text: &str, fields: Fields) -> Parsed<()> {
        let mut tokens = tokens(text);
        let ago = tokens.pop_if(|last| last == "ago").is_some();
        // The unit of the next number, the units that are set, and a unit that awaits its number.
        let mut unit = (!ago).then(|| Unit::smallest_of(fields));
        let (mut seen, mut dangling) = (0, false);
        for token in tokens.iter().rev() {
            if token.starts_with(|c: char| c.is_ascii_alphabetic()) {
                unit = Some(
                    Unit::named(token)
                        .filter(|_| !dangling)
                        .ok_or(Invalid::Syntax)?,
                );
                dangling = true;
                continue;
            }
            dangling = false;
            let (set, next) = self.read_field(token, unit, fields)?;
            if seen & set != 0 {
                return Err(Invalid::Syntax);
            }
            seen |= set;
            unit = Some(next);
        }
        if seen == 0 || dangling {
            return Err(Invalid::Syntax);
        }
        if ago {
            for field in [
                &mut self.years,
                &mut self.months,
                &mut self.days,
                &mut self.micros,
            ] {
                *field = -*field;
            }
        }
        Ok(())
    }

    /// Adds a number or a clock time. Returns the units that it sets, and the unit of a bare number
    /// to its left.
    fn read_field(
        &mut self,
        token: &str,
        unit: Option<Unit>,
        fields: Fields,
    ) -> Parsed<(u16, Unit)> {
        let (sign, unsigned) = signed(token);
        if unsigned.contains(':') {
            // As in PostgreSQL, this replaces the fraction of a day that stands to its right.
            self.micros = sign * clock(unsigned, fields)?;
            return Ok((Unit::Hour.and_smaller(), Unit::Day));
        }
        if let Some((years, months)) = unsigned.split_once('-') {
            let (years, months) = (integer(years)?, integer(months)?);
            if months >= 12 {
                return Err(Invalid::Field);
            }
            self.months += sign * (years * 12 + months);
            return Ok((Unit::Month.only(), Unit::Month));
        }
        let (number, unit) = (Number::parse(token)?, unit.ok_or(Invalid::Syntax)?);
        self.add(number, unit);
        Ok(match unit {
            Unit::Second if number.fraction != 0.0 => (unit.and_smaller(), unit),
            Unit::Hour => (unit.only(), Unit::Day),
            _ => (unit.only(), unit),
        })
    }

    /// Reads what follows the P of ISO 8601.
    fn read_iso(&mut self, text: &str) -> Parsed<()> {
        if text.is_empty() {
            return Err(Invalid::Syntax);
        }
        let (date, time) = text.split_once('T').unwrap_or((text, ""));
        for (part, is_date) in [(date, true), (time, false)] {
            if !part.is_empty() && !part.ends_with(|c: char| c.is_ascii_alphabetic()) {
                self.read_positional(part, is_date)?;
                continue;
            }
            for field in runs(part).chunks(2) {
                let unit = match (field.get(1).copied(), is_date) {
                    (Some("Y"), true) => Unit::Year,
                    (Some("M"), true) => Unit::Month,
                    (Some("W"), true) => Unit::Week,
                    (Some("D"), true) => Unit::Day,
                    (Some("H"), false) => Unit::Hour,
                    (Some("M"), false) => Unit::Minute,
                    (Some("S"), false) => Unit::Second,
                    _ => return Err(Invalid::Syntax),
                };
                self.add(Number::parse(field[0])?, unit);
            }
        }
        Ok(())
    }

    /// Reads the alternative format of ISO 8601: `0001-02-03`, or `04:05:06` after the T. The
    /// separators may be left out, and so may the last fields.
    fn read_positional(&mut self, text: &str, is_date: bool) -> Parsed<()> {
        let (separator, units) = match is_date {
            true => ('-', [Unit::Year, Unit::Month, Unit::Day]),
            false => (':', [Unit::Hour, Unit::Minute, Unit::Second]),
        };
        let unsigned = signed(text).1;
        let digits = unsigned.bytes().take_while(u8::is_ascii_digit).count();
        let packed_digits = if is_date { 8 } else { 6 };
        if digits == packed_digits && !unsigned.contains(separator) {
            let Number { whole, fraction } = Number::parse(text)?;
            let parts = [whole / 10_000, whole / 100 % 100, whole % 100];
            for (whole, unit) in parts.into_iter().zip(units) {
                let fraction = 0.0;
                self.add(Number { whole, fraction }, unit);
            }
            // PostgreSQL 15 takes a fraction of the time for microseconds.
            let unit = if is_date {
                Unit::Day
            } else {
                Unit::Microsecond
            };
            self.add(Number { whole: 0, fraction }, unit);
            return Ok(());
        }
        let fields: Vec<&str> = text.split(separator).take(4).collect();
        if fields.len() > 3 {
            return Err(Invalid::Syntax);
        }
        for (field, unit) in fields.into_iter().zip(units) {
            self.add(Number::parse(field)?, unit);
        }
        Ok(())
    }

    fn add(&mut self, number: Number, unit: Unit) {
        match unit {
            Unit::Microsecond => self.micros += micros(number, 1),
            Unit::Millisecond => self.micros += micros(number, 1_000),
            Unit::Second => self.micros += micros(number, MICROS_PER_SECOND),
            Unit::Minute => self.micros += micros(number, MICROS_PER_MINUTE),
            Unit::Hour => self.micros += micros(number, MICROS_PER_HOUR),
            Unit::Day => self.add_days(number.whole, number.fraction),
            Unit::Week => self.add_days(number.whole * 7, number.fraction * 7.0),
            Unit::Month => {
                self.months += number.whole;
                self.add_days(0, number.fraction * DAYS_PER_MONTH as f64);
            }
            Unit::Year => self.add_years(number, 1),
            Unit::Decade => self.add_years(number, 10),
            Unit::Century => self.add_years(number, 100),
            Unit::Millennium => self.add_years(number, 1_000),
        }
    }

    fn add_days(&mut self, whole: i128, more: f64) {
        self.days += whole + more.trunc() as i128;
        let fraction = more.fract();
        self.micros += micros(Number { whole: 0, fraction }, MICROS_PER_DAY);
    }

    fn add_years(&mut self, number: Number, scale: i32) {
        self.years += number.whole * i128::from(scale);
        self.months += (number.fraction * f64::from(scale) * 12.0).round_ties_even() as i128;
    }

    fn parts(&self) -> Parsed<Parts> {
        let field = |value: i128| i32::try_from(value).or(Err(Invalid::Field));
        let months = i64::from(field(self.years)?) * 12 + i64::from(field(self.months)?);
        let (days, micros) = (
            field(self.days)?,
            i64::try_from(self.micros).or(Err(Invalid::Field))?,
        );
        Ok((i32::try_from(months).or(Err(Invalid::Total))?, days, micros))
    }
}

/// `number` units of `scale` microseconds. Half a microsecond rounds towards zero.
fn micros(number: Number, scale: i64) -> i128 {
    let fraction = number.fraction * scale as f64;
    let rounded = match fraction.fract().abs() > 0.5 {
        true => fraction.round(),
        false => fraction.trunc(),
    };
    number.whole * i128::from(scale) + rounded as i128
}

/// `hh:mm`, `hh:mm:ss[.ffffff]` or `mm:ss.ffffff` in microseconds.
fn clock(token: &str, fields: Fields) -> Parsed<i128> {
    let (hours, minutes, seconds) = match token.split(':').collect::<Vec<_>>()[..] {
        [minutes, seconds] if seconds.contains('.') || fields == Fields::MinuteToSecond => {
            ("0", minutes, seconds)
        }
        [hours, minutes] => (hours, minutes, "0"),
        [hours, minutes, seconds] => (hours, minutes, seconds),
        _ => return Err(Invalid::Syntax),
    };
    let (hours, minutes, seconds) = (integer(hours)?, integer(minutes)?, Number::parse(seconds)?);
    if minutes >= 60 || !(0..=60).contains(&seconds.whole) {
        return Err(Invalid::Field);
    }
    let fraction = (seconds.fraction * MICROS_PER_SECOND as f64).round_ties_even() as i128;
    Ok(((hours * 60 + minutes) * 60 + seconds.whole) * i128::from(MICROS_PER_SECOND) + fraction)
}

/// Splits at blanks and commas, and between numbers and their units (`1h30m`). A sign may stand
/// apart from its number.
fn tokens(text: &str) -> Vec<String> {
    let lower = text.to_ascii_lowercase();
    let words = lower.split(|c: char| c.is_ascii_whitespace() || matches!(c, ',' | '@'));
    let mut tokens: Vec<String> = Vec::new();
    for run in words.flat_map(runs) {
        match tokens.last_mut() {
            Some(sign) if sign == "-" || sign == "+" => sign.push_str(run),
            _ => tokens.push(run.to_string()),
        }
    }
    tokens
}

/// Cuts a text where letters begin and end.
fn runs(text: &str) -> Vec<&str> {
    let mut runs = Vec::new();
    let mut rest = text;
    while let Some(first) = rest.chars().next() {
        let letters = first.is_ascii_alphabetic();
        let end = rest.find(|c: char| c.is_ascii_alphabetic() != letters);
        let (run, behind) = rest.split_at(end.unwrap_or(rest.len()));
        runs.push(run);
        rest = behind;
    }
    runs
}

fn signed(token: &str) -> (i128, &str) {
    match token.strip_prefix('-') {
        Some(rest) => (-1, rest),
        None => (1, token.strip_prefix('+').unwrap_or(token)),
    }
}

fn is_digits(text: &str) -> bool {
    text.bytes().all(|byte| byte.is_ascii_digit())
}

/// An unsigned integer of at most 64 bits.
fn integer(text: &str) -> Parsed<i128> {
    if text.is_empty() || !is_digits(text) {
        return Err(Invalid::Syntax);
    }
    text.parse::<u64>().map(i128::from).or(Err(Invalid::Field))
}
