//! Assigns the fields of a text to year, month, day, time and zone. Each may be given once.

use super::tokens::{self, Kind, Token, Word};
use super::{Invalid, Parsed};
use crate::time::style::{self, DateOrder};
use crate::time::{
    Civil, JULIAN_EPOCH, MICROS_PER_DAY, MICROS_PER_HOUR, MICROS_PER_MINUTE, MICROS_PER_SECOND,
    Zone,
};

const YEAR: u16 = 1;
const MONTH: u16 = 1 << 1;
const DAY: u16 = 1 << 2;
const DATE: u16 = YEAR | MONTH | DAY;
const TIME: u16 = 1 << 3;
const ZONE: u16 = 1 << 4;
const MERIDIEM: u16 = 1 << 5;
const ERA: u16 = 1 << 6;
const WEEKDAY: u16 = 1 << 7;
const SPECIAL: u16 = 1 << 8;
const DAYLIGHT: u16 = 1 << 9;

#[derive(Clone, Copy)]
pub(super) enum Special {
    Epoch,
    Infinity,
    MinusInfinity,
}

#[derive(Default)]
pub(super) struct Decoded {
    pub civil: Civil,
    pub has_date: bool,
    pub zone: Option<Zone>,
    pub special: Option<Special>,
}

#[derive(Default)]
struct Decoder {
    out: Decoded,
    now: Option<i64>,
    time_only: bool,
    /// The fields that are set.
    seen: u16,
    /// `Julian` or `TimeFollows`, if the previous field was one.
    prefix: Option<Word>,
    month_is_text: bool,
    short_year: bool,
    /// The year is astronomical already.
    exact_year: bool,
    day_of_year: Option<i64>,
    afternoon: Option<bool>,
    before_christ: bool,
    /// The zone is given by a name, so its offset may depend on the date.
    named_zone: bool,
}

pub(super) fn decode(text: &str, now: Option<i64>, time_only: bool) -> Parsed<Decoded> {
    let lower = text.to_ascii_lowercase();
    let tokens = tokens::split(&lower)?;
    let mut decoder = Decoder {
        now,
        time_only,
        ..Decoder::default()
    };
    // A time may be preceded by a date, which decides the offset of a named zone.
    let dated = matches!(
        tokens[..],
        [(Kind::Date, _), (Kind::Time, _), ..] | [(Kind::Date, _), .., (Kind::Date, _)]
    );
    for (index, token) in tokens.iter().enumerate() {
        decoder.field(*token, !time_only || index == 0 && dated)?;
    }
    decoder.finish()
}

impl Decoder {
    fn set(&mut self, fields: u16) -> Parsed<()> {
        if self.seen & fields != 0 {
            return Err(Invalid::Syntax);
        }
        self.seen |= fields;
        Ok(())
    }

    fn has(&self, fields: u16) -> bool {
        self.seen & fields == fields
    }

    fn field(&mut self, (kind, text): Token<'_>, may_be_date: bool) -> Parsed<()> {
        match (self.prefix.take(), kind) {
            (Some(Word::Julian), Kind::Number) => self.julian(text),
            (Some(Word::Julian), _) | (Some(_), Kind::Offset | Kind::Word) => Err(Invalid::Syntax),
            (Some(_), Kind::Number) => self.packed_time(text),
            (_, Kind::Time) => self.clock(text),
            (None, Kind::Date) if may_be_date && !self.has(MONTH | DAY) => self.date(text),
            (_, Kind::Date) if text.starts_with(|c: char| c.is_ascii_digit()) => {
                let at = text.find('-').filter(|_| !self.has(TIME));
                let (time, zone) = text.split_at(at.ok_or(Invalid::Syntax)?);
                self.zone(Zone::fixed(offset(zone)?))?;
                self.packed_time(time)
            }
            (_, Kind::Date) => {
                self.named_zone = true;
                self.zone(Zone::named(text).ok_or_else(|| Invalid::Zone(text.to_string()))?)
            }
            (None, Kind::Offset) => self.zone(Zone::fixed(offset(text)?)),
            (None, Kind::Number) => self.free_number(text),
            (None, Kind::Word) => self.word(text),
        }
    }

    fn zone(&mut self, zone: Zone) -> Parsed<()> {
        self.out.zone = Some(zone);
        self.set(ZONE)
    }

    fn exact_date(&mut self, days: i64) -> Parsed<()> {
        self.out.civil = Civil {
            time: self.out.civil.time,
            ..Civil::from_days(days)
        };
        self.exact_year = true;
        self.set(DATE)
    }

    fn julian(&mut self, text: &str) -> Parsed<()> {
        let (whole, rest) = at_point(text);
        if !rest.is_empty() {
            self.out.civil.time = (fraction(rest)? * MICROS_PER_DAY as f64) as i64;
            self.set(TIME)?;
        }
        self.exact_date(integer(whole)? - JULIAN_EPOCH)
    }

    fn word(&mut self, text: &str) -> Parsed<()> {
        if let Some(zone) = Zone::abbreviated(text) {
            return self.zone(zone);
        }
        let Some(word) = Word::named(text) else {
            self.named_zone = true;
            return self.zone(Zone::named(text).ok_or(Invalid::Syntax)?);
        };
        match word {
            Word::Month(_) | Word::Weekday | Word::Special(_) | Word::Day(_) if self.time_only => {
                Err(Invalid::Syntax)
            }
            Word::Month(month) => {
                // In `8 January`, the number was first taken for the month.
                let is_day = self.has(MONTH) && !self.month_is_text && !self.has(DAY);
                let number = std::mem::replace(&mut self.out.civil.month, month);
                self.month_is_text = true;
                if is_day && (1..=31).contains(&number) {
                    self.out.civil.day = number;
                    return self.set(DAY);
                }
                self.set(MONTH)
            }
            Word::Weekday => self.set(WEEKDAY),
            Word::Special(special) => {
                self.out.special = Some(special);
                self.set(SPECIAL)
            }
            Word::Now | Word::Day(_) => {
                let zone = style::zone();
                let now = self.now.ok_or(Invalid::Syntax)?;
                let local = zone.civil(now);
                if let Word::Day(later) = word {
                    return self.exact_date(local.days() + later);
                }
                self.out.civil.time = local.time;
                self.exact_date(local.days())?;
                self.zone(Zone::fixed(zone.offset_at(now)))?;
                self.set(TIME)
            }
            Word::Midnight => self.zone(Zone::UTC).and_then(|()| self.set(TIME)),
            Word::Afternoon(afternoon) => {
                self.afternoon = Some(afternoon);
                self.set(MERIDIEM)
            }
            Word::BeforeChrist(before) => {
                self.before_christ = before;
                self.set(ERA)
            }
            Word::TimeFollows if !self.time_only && !self.has(DATE) => Err(Invalid::Syntax),
            Word::Julian | Word::TimeFollows => {
                self.prefix = Some(word);
                Ok(())
            }
            Word::Daylight => self.set(DAYLIGHT),
            Word::Noise => Ok(()),
        }
    }

    /// A whole date with separators. A month's name is taken first, because it is unambiguous.
    fn date(&mut self, text: &str) -> Parsed<()> {
        let mut numbers = Vec::with_capacity(3);
        for part in text
            .split(|c: char| !c.is_ascii_alphanumeric())
            .filter(|p| !p.is_empty())
        {
            if part.starts_with(|c: char| c.is_ascii_digit()) {
                numbers.push(part);
                continue;
            }
            let Some(Word::Month(month)) = Word::named(part) else {
                return Err(Invalid::Syntax);
            };
            self.out.civil.month = month;
            self.month_is_text = true;
            self.set(MONTH)?;
        }
        numbers
            .into_iter()
            .try_for_each(|number| self.number(number))?;
        match self.seen & !ZONE == DATE {
            true => Ok(()),
            false => Err(Invalid::Syntax),
        }
    }

    /// A number that stands alone.
    fn free_number(&mut self, text: &str) -> Parsed<()> {
        let (whole, rest) = at_point(text);
        if self.time_only {
            return self.packed_time(text);
        }
        if !rest.is_empty() {
            return if self.seen & DATE == 0 {
                self.date(text)
            } else {
                self.packed_time(text)
            };
        }
        if whole.len() < 6 || self.seen & DATE != 0 && self.has(TIME) {
            return self.number(whole);
        }
        if self.has(DATE) {
            return self.packed_time(whole);
        }
        let (year, rest) = whole.split_at(whole.len() - 4);
        let date = Civil::date(integer(year)?, integer(&rest[..2])?, integer(&rest[2..])?);
        self.out.civil = Civil {
            time: self.out.civil.time,
            ..date
        };
        self.short_year = year.len() == 2;
        self.set(DATE)
    }

    /// One field of a date. The fields that are set decide which.
    fn number(&mut self, text: &str) -> Parsed<()> {
        let (value, long) = (integer(text)?, text.len() >= 3);
        let known = self.seen & DATE;
        if text.len() == 3 && known == YEAR && (1..=366).contains(&value) {
            self.day_of_year = Some(value);
            return self.set(MONTH | DAY);
        }
        let field = match (known & YEAR != 0, known & MONTH != 0, known & DAY != 0) {
            (false, false, false) if long => YEAR,
            (false, false, false) => match style::date_order() {
                DateOrder::Ymd => YEAR,
                DateOrder::Dmy => DAY,
                DateOrder::Mdy => MONTH,
            },
            (true, false, false) | (false, false, true) => MONTH,
            (false, true, false) => {
                match self.month_is_text && (long || style::date_order() == DateOrder::Ymd) {
                    true => YEAR,
                    false => DAY,
                }
            }
            (true, true, false) if self.month_is_text && long && self.short_year => {
                // In `08-Jan-1999`, the first number was taken for a year of two digits.
                self.out.civil.day = std::mem::replace(&mut self.out.civil.year, value);
                self.short_year = false;
                return self.set(DAY);
            }
            (true, true, false) => DAY,
            (false, true, true) => YEAR,
            (true, true, true) => return self.packed_time(text),
            (true, false, true) => return Err(Invalid::Syntax),
        };
        match field {
            YEAR => (self.out.civil.year, self.short_year) = (value, !long),
            MONTH => self.out.civil.month = value,
            _ => self.out.civil.day = value,
        }
        self.set(field)
    }

    /// `hhmm` or `hhmmss`, with an optional fraction.
    fn packed_time(&mut self, text: &str) -> Parsed<()> {
        let (whole, rest) = at_point(text);
        let second = match whole.len() {
            4 => "0",
            6 => &whole[4..],
            _ => return Err(Invalid::Syntax),
        };
        self.time(&whole[..2], &whole[2..4], second, rest)
    }

    /// `hh:mm`, `hh:mm:ss[.f]` or `mm:ss.f`.
    fn clock(&mut self, text: &str) -> Parsed<()> {
        let (whole, rest) = at_point(text);
        let mut parts = whole
            .split(':')
            .map(|part| if part.is_empty() { "0" } else { part });
        match (parts.next(), parts.next(), parts.next(), parts.next()) {
            (Some(hour), Some(minute), None, _) if rest.is_empty() => {
                self.time(hour, minute, "0", "")
            }
            (Some(minute), Some(second), None, _) => self.time("0", minute, second, rest),
            (Some(hour), Some(minute), Some(second), None) => self.time(hour, minute, second, rest),
            _ => Err(Invalid::Syntax),
        }
    }

    fn time(&mut self, hour: &str, minute: &str, second: &str, rest: &str) -> Parsed<()> {
        let (hour, minute, second) = (integer(hour)?, integer(minute)?, integer(second)?);
        let micros = (fraction(rest)? * 1e6).round_ties_even() as i64;
        if hour > 24 || minute > 59 || second > 60 {
            return Err(Invalid::Field);
        }
        self.out.civil.time = hour * MICROS_PER_HOUR
            + minute * MICROS_PER_MINUTE
            + second * MICROS_PER_SECOND
            + micros;
        if self.out.civil.time > MICROS_PER_DAY {
            return Err(Invalid::Field);
        }
        self.set(TIME)
    }

    fn finish(mut self) -> Parsed<Decoded> {
        self.finish_date()?;
        if let Some(afternoon) = self.afternoon {
            let hour = self.out.civil.time / MICROS_PER_HOUR;
            if hour > 12 {
                return Err(Invalid::Field);
            }
            self.out.civil.time += (hour % 12 + 12 * i64::from(afternoon) - hour) * MICROS_PER_HOUR;
        }
        if self.has(DAYLIGHT) {
            self.out.zone = match self.out.zone {
                Some(Zone::Fixed(offset, _)) if !self.named_zone => {
                    Some(Zone::fixed(offset + 3600))
                }
                _ => return Err(Invalid::Syntax),
            };
        }
        self.out.has_date = self.has(DATE);
        let complete = match self.time_only {
            true => {
                let varies = |zone: &Zone| self.named_zone && zone.constant_offset().is_none();
                self.has(TIME) && (self.out.has_date || !self.out.zone.as_ref().is_some_and(varies))
            }
            false => self.out.has_date || self.out.special.is_some(),
        };
        match complete && self.prefix.is_none() {
            true => Ok(self.out),
            false => Err(Invalid::Syntax),
        }
    }

    fn finish_date(&mut self) -> Parsed<()> {
        let seen = self.seen;
        let civil = &mut self.out.civil;
        if seen & YEAR != 0 && !self.exact_year {
            civil.year = match civil.year {
                year if self.short_year && !self.before_christ => {
                    year + if year < 70 { 2000 } else { 1900 }
                }
                0 => return Err(Invalid::Field),
                year if self.before_christ => 1 - year,
                year => year,
            };
        }
        if let Some(day) = self.day_of_year {
            let date = Civil::from_days(Civil::date(civil.year, 1, day).days());
            *civil = Civil {
                time: civil.time,
                ..date
            };
        }
        let invalid = seen & MONTH != 0 && !(1..=12).contains(&civil.month)
            || seen & DAY != 0 && !(1..=31).contains(&civil.day)
            || seen & DATE == DATE && !civil.is_valid_date();
        if invalid { Err(Invalid::Field) } else { Ok(()) }
    }
}

/// Splits before the decimal point.
fn at_point(text: &str) -> (&str, &str) {
    text.split_at(text.find('.').unwrap_or(text.len()))
}

fn integer(text: &str) -> Parsed<i64> {
    if text.is_empty() || !text.bytes().all(|byte| byte.is_ascii_digit()) {
        return Err(Invalid::Syntax);
    }
    text.parse::<i32>().map(i64::from).or(Err(Invalid::Field))
}

/// The value of a decimal point and its digits.
fn fraction(text: &str) -> Parsed<f64> {
    match text {
        "" | "." => Ok(0.0),
        _ => text.parse().or(Err(Invalid::Syntax)),
    }
}

/// `+h`, `+hhmm` or `+h:m[:s]` in seconds east of Greenwich.
pub(super) fn offset(text: &str) -> Parsed<i32> {
    let number = |text: &str| match integer(text) {
        Err(Invalid::Field) => Err(Invalid::Offset),
        other => other,
    };
    let digits = text
        .strip_prefix(['+', '-'])
        .ok_or(Invalid::Syntax)?
        .trim_start();
    let (digits, junk) = digits.split_at(digits.find(['-', '.']).unwrap_or(digits.len()));
    let (hours, minutes, seconds) = match digits.split(':').collect::<Vec<_>>()[..] {
        [packed] if packed.len() > 2 => (number(packed)? / 100, number(packed)? % 100, 0),
        [hours] => (number(hours)?, 0, 0),
        [hours, minutes] => (number(hours)?, number(minutes)?, 0),
        [hours, minutes, seconds] => (number(hours)?, number(minutes)?, number(seconds)?),
        _ => return Err(Invalid::Syntax),
    };
    if hours > 15 || minutes > 59 || seconds > 59 {
        return Err(Invalid::Offset);
    }
    let size = (hours * 3600 + minutes * 60 + seconds) as i32;
    match junk {
        "" => Ok(if text.starts_with('-') { -size } else { size }),
        _ => Err(Invalid::Syntax),
    }
}
