//! Dates and times. A year has four digits, unless a pattern of the user says otherwise.

use std::sync::LazyLock;

use chrono::format::{Item, Parsed, StrftimeItems};
use chrono::{FixedOffset, Month, NaiveDate, NaiveDateTime, NaiveTime, TimeDelta};

use crate::file_tables::description::DateOrder;

/// No built-in spelling is longer.
const TEXT_BYTES_MAX: usize = 64;

static TIMES: LazyLock<[Vec<Item<'static>>; 6]> = LazyLock::new(|| {
    [
        "%H:%M:%S%.f",
        "%H:%M:%S%.f %#z",
        "%H:%M",
        "%H:%M %#z",
        "%I:%M:%S%.f %p",
        "%I:%M %p",
    ]
    .map(|pattern| StrftimeItems::new(pattern).collect())
});

#[derive(Clone, Copy, PartialEq)]
pub struct Moment {
    pub date: NaiveDate,
    pub time: Option<NaiveTime>,
    pub offset: Option<FixedOffset>,
}

impl Moment {
    pub fn local(self) -> NaiveDateTime {
        self.date.and_time(self.time.unwrap_or_default())
    }
}

/// Tries the user's patterns, and then the built-in spellings.
pub fn parse(text: &str, order: DateOrder, patterns: &[String]) -> Option<Moment> {
    if let Some(moment) = patterns
        .iter()
        .find_map(|pattern| with_pattern(text, pattern))
    {
        return Some(moment);
    }
    let ([a, b, c], rest) = split(text)?;
    let (year, month, day) = match order {
        _ if a.len() == 4 && is_numeric(a) => (a, b, c),
        _ if !is_numeric(a) => (c, a, b),
        DateOrder::Mdy if is_numeric(b) => (c, a, b),
        _ => (c, b, a),
    };
    if year.len() != 4 || day.len() > 2 {
        return None;
    }
    let date =
        NaiveDate::from_ymd_opt(year.parse().ok()?, month_number(month)?, day.parse().ok()?)?;
    let (time, offset) = match rest {
        "" => (None, None),
        _ => {
            let (time, offset) = time(rest.strip_prefix(['T', 't', ' ', ','])?.trim_start())?;
            (Some(time), offset)
        }
    };
    Some(Moment { date, time, offset })
}

fn is_numeric(part: &str) -> bool {
    part.starts_with(|c: char| c.is_ascii_digit())
}

fn month_number(part: &str) -> Option<u32> {
    match part {
        _ if part.len() <= 2 => part.parse().ok(),
        "Sept" => Some(9),
        _ => Some(part.parse::<Month>().ok()?.number_from_month()),
    }
}

/// The first three runs of digits or of letters, and the rest.
fn split(text: &str) -> Option<([&str; 3], &str)> {
    if !(6..=TEXT_BYTES_MAX).contains(&text.len()) {
        return None;
    }
    let (mut parts, mut rest) = ([""; 3], text);
    for (index, part) in parts.iter_mut().enumerate() {
        if index > 0 {
            rest = rest.strip_prefix(['-', '/', '.', ',', ' '])?.trim_start();
        }
        let numeric = is_numeric(rest);
        let end = rest.find(|c: char| {
            if numeric {
                !c.is_ascii_digit()
            } else {
                !c.is_alphabetic()
            }
        });
        (*part, rest) = rest.split_at(end.unwrap_or(rest.len()));
    }
    // Three numbers between spaces or commas are a list.
    let has_separator = text[parts[0].len()..].starts_with(['-', '/', '.']);
    (has_separator || !parts.into_iter().all(is_numeric)).then_some((parts, rest))
}

/// A time of day, and its offset if it has one.
pub fn time(text: &str) -> Option<(NaiveTime, Option<FixedOffset>)> {
    let in_utc = text.strip_suffix(" UTC").or(text.strip_suffix(" GMT"));
    TIMES.iter().find_map(|items| {
        let mut parsed = Parsed::new();
        chrono::format::parse(&mut parsed, in_utc.unwrap_or(text), items.iter()).ok()?;
        let offset = match parsed.offset().or(in_utc.map(|_| 0)) {
            Some(seconds) => Some(FixedOffset::east_opt(seconds)?),
            None => None,
        };
        Some((parsed.to_naive_time().ok()?, offset))
    })
}

fn with_pattern(text: &str, pattern: &str) -> Option<Moment> {
    let mut parsed = Parsed::new();
    chrono::format::parse(&mut parsed, text, StrftimeItems::new(pattern)).ok()?;
    if parsed.hour_mod_12().is_none() && parsed.timestamp().is_none() {
        return Some(Moment {
            date: parsed.to_naive_date().ok()?,
            time: None,
            offset: None,
        });
    }
    let seconds = parsed.offset().or(parsed.timestamp().map(|_| 0));
    let local = parsed
        .to_naive_datetime_with_offset(seconds.unwrap_or(0))
        .ok()?;
    Some(Moment {
        date: local.date(),
        time: Some(local.time()),
        offset: seconds.and_then(FixedOffset::east_opt),
    })
}

/// A spreadsheet's count of days, to the second. Spreadsheets disagree before March 1900.
pub fn serial(text: &str) -> Option<Moment> {
    let days: f64 = text.replace(',', ".").parse().ok()?;
    if !(61.0..2_958_466.0).contains(&days) {
        return None;
    }
    let epoch = NaiveDate::from_ymd_opt(1899, 12, 30)?.and_time(NaiveTime::MIN);
    let local = epoch + TimeDelta::seconds((days * 86_400.0).round() as i64);
    Some(Moment {
        date: local.date(),
        time: Some(local.time()),
        offset: None,
    })
}

/// Whether a text that [`parse`] refuses is meant as a date, such as 31/01/24 or 2024-02-30.
pub fn resembles(text: &str) -> bool {
    let Some(([a, b, c], rest)) = split(text) else {
        return false;
    };
    let has_shape = match (a.len(), b.len(), c.len()) {
        (1..=2, _, 2 | 4) if !is_numeric(b) => month_number(b).is_some(),
        (4, 2, 2) | (2, 2, 2 | 4) => true,
        // With points, it may be a version number.
        (1..=2, 1..=2, 2 | 4) => text.contains('/'),
        _ => false,
    };
    has_shape
        && is_numeric(a)
        && is_numeric(c)
        && (rest.is_empty() || (rest.starts_with([' ', 'T']) && rest.contains(':')))
}
