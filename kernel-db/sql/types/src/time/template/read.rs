//! `to_date` and `to_timestamp`: reading a text by a template.

use super::Key::{self, *};
use super::{Item, Pattern, ROMAN_MONTHS, items};
use crate::time::civil::{MONTHS, WEEKDAYS};
use crate::time::{Civil, JULIAN_EPOCH, MICROS_PER_SECOND, Zone, check_date, round, style};
use kernel_base::error::{Error, Result};

pub fn read_date(text: &str, template: &str) -> Result<i32> {
    check_date(Reader::read(text, template)?.civil(text)?.days())
}

/// A timestamp with time zone. Without `TZH` in the template, the text is in the session's zone.
pub fn read_timestamp(text: &str, template: &str) -> Result<i64> {
    let reader = Reader::read(text, template)?;
    let local = reader.civil(text)?;
    let zone = match (reader.get(OffsetHour), reader.get(OffsetMinute)) {
        (None, None) => style::zone(),
        (hours, minutes) => {
            let (hours, minutes) = (hours.unwrap_or(0), minutes.unwrap_or(0));
            if !(0..16).contains(&hours) || !(0..60).contains(&minutes) {
                let message = format!("time zone displacement out of range: \"{text}\"");
                return Err(Error::new(
                    sqlstate::INVALID_TIME_ZONE_DISPLACEMENT_VALUE,
                    message,
                ));
            }
            let size = (hours * 3600 + minutes * 60) as i32;
            Zone::fixed(if reader.west { -size } else { size })
        }
    };
    Ok(round(zone.instant(&local)?, reader.precision.unwrap_or(6)))
}

#[derive(Default)]
struct Reader<'a> {
    rest: &'a str,
    /// The values read, each under the key that stands for all patterns of its field.
    fields: Vec<(Key, i64)>,
    /// Whether the date is an ISO 8601 week date, once a pattern has decided that.
    iso: Option<bool>,
    twelve_hours: bool,
    short_year: bool,
    west: bool,
    precision: Option<u32>,
}

fn invalid(message: String) -> Error {
    Error::new(sqlstate::INVALID_DATETIME_FORMAT, message)
}

fn is_separator(character: char) -> bool {
    character.is_ascii_punctuation() || character.is_ascii_whitespace()
}

impl<'a> Reader<'a> {
    fn read(text: &'a str, template: &str) -> Result<Self> {
        let mut reader = Self {
            rest: text,
            ..Self::default()
        };
        let mut items = items(template).peekable();
        // `surplus` counts the skipped characters that no character of the template stands for.
        let (mut exact, mut surplus, mut first) = (false, 0_i64, true);
        while let Some(item) = items.next().filter(|_| !reader.rest.is_empty()) {
            let is_pattern = matches!(item, Item::Pattern(_));
            exact |= matches!(item, Item::Pattern(Pattern { key: Exact, .. }));
            if !exact && (is_pattern || first) {
                surplus += reader.skip_blanks();
            }
            first = false;
            match item {
                Item::Pattern(pattern) => {
                    let read = &text[..text.len() - reader.rest.len()];
                    let after_minus = surplus > 0 && read.ends_with('-');
                    reader.pattern(&pattern, ends_number(&pattern, items.peek()), after_minus)?;
                    surplus = if exact { 0 } else { reader.skip_blanks() };
                }
                Item::Plain(character) if !exact && is_separator(character) => {
                    surplus -= 1;
                    if reader.rest.starts_with(is_separator) {
                        reader.skip(1);
                        surplus += 1;
                    }
                }
                _ if !exact && surplus > 0 => surplus -= 1,
                _ => reader.skip(1),
            }
        }
        Ok(reader)
    }

    fn skip(&mut self, characters: usize) {
        let end = self.rest.char_indices().nth(characters);
        self.rest = end.map_or("", |(at, _)| &self.rest[at..]);
    }

    fn skip_blanks(&mut self) -> i64 {
        let before = self.rest.len();
        self.rest = self.rest.trim_ascii_start();
        (before - self.rest.len()) as i64
    }

    fn get(&self, key: Key) -> Option<i64> {
        self.fields
            .iter()
            .find(|field| field.0 == key)
            .map(|field| field.1)
    }

    /// As in PostgreSQL, a zero counts as a field that was not given.
    fn given(&self, key: Key) -> Option<i64> {
        self.get(key).filter(|value| *value != 0)
    }

    fn pattern(&mut self, pattern: &Pattern, open: bool, after_minus: bool) -> Result<()> {
        self.check_convention(pattern.key)?;
        let (key, value) = match pattern.key {
            Exact => return Ok(()),
            Offset | ZoneName => {
                let message = format!(
                    "formatting field \"{}\" is only supported in to_char",
                    pattern.name
                );
                return Err(Error::new(sqlstate::FEATURE_NOT_SUPPORTED, message));
            }
            Era(true) => (Era(false), self.name(pattern, &["A.D.", "B.C."], 4)?),
            Era(false) => (Era(false), self.name(pattern, &["AD", "BC"], 2)?),
            Meridiem(true) => (Meridiem(false), self.name(pattern, &["A.M.", "P.M."], 4)?),
            Meridiem(false) => (Meridiem(false), self.name(pattern, &["AM", "PM"], 2)?),
            DayName(full) => (
                Weekday,
                self.name(pattern, &WEEKDAYS, if full { 9 } else { 3 })? + 1,
            ),
            MonthName(full) => (
                Month,
                self.name(pattern, &MONTHS, if full { 9 } else { 3 })? + 1,
            ),
            RomanMonth => (Month, self.name(pattern, &ROMAN_MONTHS, 4)? + 1),
            _ => self.numeric(pattern, open, after_minus)?,
        };
        self.twelve_hours |= matches!(pattern.key, Meridiem(_) | Hour12);
        if pattern.ordinal.is_some() {
            self.skip(2);
        }
        if self.given(key).is_some_and(|other| other != value) {
            let name = pattern.name;
            return Err(invalid(format!(
                "conflicting values for \"{name}\" field in formatting string"
            )));
        }
        self.fields.retain(|field| field.0 != key);
        self.fields.push((key, value));
        Ok(())
    }

    fn check_convention(&mut self, key: Key) -> Result<()> {
        let iso = match key {
            IsoDayOfYear | IsoWeekday | IsoWeek | IsoYear(_) => true,
            DayOfYear | Day | Weekday | Month | MonthName(_) | RomanMonth | Week | WeekOfMonth
            | Year(_) | YearWithComma => false,
            _ => return Ok(()),
        };
        match self.iso.replace(iso) == Some(!iso) {
            true => Err(
                invalid("invalid combination of date conventions".into()).hint(
                    "Do not mix Gregorian and ISO week date conventions in a formatting template.",
                ),
            ),
            false => Ok(()),
        }
    }

    fn numeric(&mut self, pattern: &Pattern, open: bool, after_minus: bool) -> Result<(Key, i64)> {
        let width = match pattern.key {
            Year(digits) | IsoYear(digits) | Fraction(digits) => digits as usize,
            DayOfYear | IsoDayOfYear => 3,
            Weekday | IsoWeekday | Julian | Quarter | WeekOfMonth | YearWithComma => 1,
            SecondOfDay => 4,
            _ => 2,
        };
        if pattern.key == OffsetHour {
            let unsigned = self.rest.strip_prefix(['+', '-', ' ']);
            self.west = self.rest.starts_with('-') || unsigned.is_none() && after_minus;
            self.rest = unsigned.unwrap_or(self.rest);
        }
        let open = open || pattern.fill || pattern.key == YearWithComma;
        let (value, length) = self.integer(pattern, (!open).then_some(width))?;
        Ok(match pattern.key {
            Year(digits) | IsoYear(digits) => {
                self.short_year = digits <= 2;
                // A short year means the nearest one to 2020.
                let base = match value {
                    _ if digits == 4 || length >= 4 => 0,
                    ..70 | 100..520 => 2000,
                    70..100 => 1900,
                    _ => 1000,
                };
                (Year(4), base + value)
            }
            YearWithComma => {
                self.skip(1);
                (Year(4), value * 1000 + self.integer(pattern, Some(3))?.0)
            }
            Fraction(_) => {
                let unit = if pattern.name == "MS" { 3 } else { 6 };
                self.precision = pattern.name.starts_with("FF").then_some(width as u32);
                let micros = value * 10_i64.pow(6 - length.min(unit) as u32);
                (Fraction(6), micros)
            }
            Hour12 => (Hour24, value),
            IsoDayOfYear => (DayOfYear, value),
            IsoWeek => (Week, value),
            IsoWeekday => (Weekday, value % 7 + 1),
            key => (key, value),
        })
    }

    /// Reads an integer of exactly `width` characters, or of any length. Returns its length too.
    fn integer(&mut self, pattern: &Pattern, width: Option<usize>) -> Result<(i64, usize)> {
        let name = pattern.name;
        let sign = usize::from(self.rest.starts_with(['+', '-']));
        let digits = self
            .rest
            .bytes()
            .skip(sign)
            .take(width.map_or(usize::MAX, |w| w - sign));
        let length = sign + digits.take_while(u8::is_ascii_digit).count();
        if width.is_some_and(|width| self.rest.len() < width) {
            return Err(invalid(format!(
                "source string too short for \"{name}\" formatting field"
            )));
        }
        if length == sign || width.is_some_and(|width| length < width) {
            return Err(self.invalid_value(pattern, name.len()));
        }
        let (number, rest) = self.rest.split_at(length);
        self.rest = rest;
        let value = number.parse::<i32>().map_err(|_| {
            Error::new(
                sqlstate::DATETIME_FIELD_OVERFLOW,
                format!("value for \"{name}\" in source string is out of range"),
            )
        })?;
        Ok((value.into(), length))
    }

    /// The index of the longest of `names`, cut to `letters`, that the input starts with.
    fn name(&mut self, pattern: &Pattern, names: &[&str], letters: usize) -> Result<i64> {
        let found = names.iter().enumerate().filter_map(|(index, name)| {
            let name = name.get(..letters).unwrap_or(name);
            let matches = self.rest.get(..name.len())?.eq_ignore_ascii_case(name);
            matches.then_some((name.len(), index))
        });
        let (length, index) = found
            .max()
            .ok_or_else(|| self.invalid_value(pattern, letters))?;
        self.rest = &self.rest[length..];
        Ok(index as i64)
    }

    fn invalid_value(&self, pattern: &Pattern, characters: usize) -> Error {
        let value: String = self.rest.chars().take(characters).collect();
        invalid(format!(
            "invalid value \"{value}\" for \"{}\"",
            pattern.name
        ))
    }

    fn civil(&self, text: &str) -> Result<Civil> {
        let date = self.date()?.filter(Civil::is_valid_date);
        match (date, self.time()?) {
            (Some(date), Some(time)) => Ok(Civil { time, ..date }),
            _ => Err(Error::new(
                sqlstate::DATETIME_FIELD_OVERFLOW,
                format!("date/time field value out of range: \"{text}\""),
            )),
        }
    }

    /// `None` if a field is out of range.
    fn time(&self) -> Result<Option<i64>> {
        let seconds = self.get(SecondOfDay).unwrap_or(0);
        let mut hour = self.given(Hour24).unwrap_or(seconds / 3600);
        let minute = self.given(Minute).unwrap_or(seconds / 60 % 60);
        let second = self.given(Second).unwrap_or(seconds % 60);
        if self.twelve_hours {
            if !(1..=12).contains(&hour) {
                return Err(
                    invalid(format!("hour \"{hour}\" is invalid for the 12-hour clock"))
                        .hint("Use the 24-hour clock, or give an hour between 1 and 12."),
                );
            }
            hour = hour % 12 + 12 * self.get(Meridiem(false)).unwrap_or(0);
        }
        let micros = self.get(Fraction(6)).unwrap_or(0);
        let bounds = [
            (hour, 24),
            (minute, 60),
            (second, 60),
            (micros, MICROS_PER_SECOND),
        ];
        let valid = bounds.iter().all(|(value, end)| (0..*end).contains(value));
        Ok(valid.then(|| ((hour * 60 + minute) * 60 + second) * MICROS_PER_SECOND + micros))
    }

    fn year(&self) -> Option<i64> {
        let sign = if self.given(Era(false)).is_some() {
            -1
        } else {
            1
        };
        let year = match (self.given(Year(4)), self.given(Century)) {
            (Some(year), Some(century)) if self.short_year => {
                ((century.abs() - 1) * 100 + (year + 99) % 100 + 1) * century.signum()
            }
            (Some(year), _) => year,
            (None, Some(century)) if century * sign > 0 => ((century.abs() - 1) * 100 + 1) * sign,
            (None, century) => century? * 100,
        } * sign;
        Some(year + i64::from(year < 0))
    }

    /// `None` if the day of the year is out of range.
    fn date(&self) -> Result<Option<Civil>> {
        let (year, iso) = (self.year(), self.iso == Some(true));
        let mut date = match self.given(Julian) {
            Some(day) => Civil::from_days(day - JULIAN_EPOCH),
            None => Civil::date(year.unwrap_or(0), 1, 1),
        };
        let mut day_of_year = self.given(DayOfYear);
        match self.given(Week) {
            Some(week) if iso => {
                let weekday = self.given(Weekday).map_or(0, |day| (day + 5) % 7);
                date =
                    Civil::from_days(Civil::iso_year_start(date.year) + (week - 1) * 7 + weekday);
            }
            Some(week) => day_of_year = Some((week - 1) * 7 + 1),
            None => {}
        }
        let first_of_week = self.given(WeekOfMonth).map(|week| (week - 1) * 7 + 1);
        date.day = first_of_week.or(self.given(Day)).unwrap_or(date.day);
        date.month = self.given(Month).unwrap_or(date.month);
        let Some(day) = day_of_year.filter(|_| date.month <= 1 || date.day <= 1) else {
            return Ok(Some(date));
        };
        if year.is_none() {
            return Err(invalid(
                "cannot calculate day of year without year information".into(),
            ));
        }
        if iso {
            return Ok(Some(Civil::from_days(
                Civil::iso_year_start(date.year) + day - 1,
            )));
        }
        let found = Civil::from_days(Civil::date(date.year, 1, day).days());
        Ok((found.year == date.year).then_some(found))
    }
}

/// Whether something other than a digit follows a pattern, so that its number has any length.
fn ends_number(pattern: &Pattern, next: Option<&Item>) -> bool {
    pattern.ordinal.is_some()
        || match next {
            None => true,
            Some(Item::Plain(character) | Item::Quoted(character)) => !character.is_ascii_digit(),
            Some(Item::Pattern(next)) => matches!(
                next.key,
                Era(_)
                    | Meridiem(_)
                    | DayName(_)
                    | MonthName(_)
                    | RomanMonth
                    | Offset
                    | OffsetHour
                    | ZoneName
                    | Exact
            ),
        }
}
