//! Text input of dates and times, by the rules of appendix B of PostgreSQL's manual.
//!
//! `now` is the transaction's time. Without it, the words `now`, `today`, `tomorrow` and
//! `yesterday` are invalid.

mod decode;
mod tokens;

use super::{Civil, INFINITY, MINUS_INFINITY, Zone, check_date, check_timestamp, style};
use decode::{Decoded, Special, decode};
use kernel_base::error::{Error, Result};

/// Why a text is not a date or time.
enum Invalid {
    Syntax,
    Field,
    Offset,
    Zone(String),
}

type Parsed<T> = Result<T, Invalid>;

impl Invalid {
    fn error(self, text: &str, type_name: &str) -> Error {
        let time_only = matches!(type_name, "time" | "time with time zone");
        let (sqlstate, problem) = match self {
            // The text lacks only the transaction's time.
            Self::Syntax if decode(text, Some(0), time_only).is_ok() => {
                return Error::unsupported(format!(
                    "the relative time \"{text}\" in this position"
                ))
                .hint("write now()");
            }
            Self::Syntax => (
                sqlstate::INVALID_DATETIME_FORMAT,
                format!("invalid input syntax for type {type_name}"),
            ),
            Self::Field => (
                sqlstate::DATETIME_FIELD_OVERFLOW,
                "date/time field value out of range".to_string(),
            ),
            Self::Offset => (
                sqlstate::INVALID_TIME_ZONE_DISPLACEMENT_VALUE,
                "time zone displacement out of range".to_string(),
            ),
            Self::Zone(name) => return super::zone::unknown_zone(&name),
        };
        Error::new(sqlstate, format!("{problem}: \"{text}\""))
    }
}

fn beyond_range(type_name: &str, text: &str) -> Error {
    Error::new(
        sqlstate::DATETIME_FIELD_OVERFLOW,
        format!("{type_name} out of range: \"{text}\""),
    )
}

pub fn parse_date(text: &str, now: Option<i64>) -> Result<i32> {
    if let Some(days) = plain_date(text.as_bytes()) {
        return Ok(days);
    }
    let decoded = decode(text, now, false).map_err(|why| why.error(text, "date"))?;
    match decoded.special {
        Some(Special::Epoch) => Ok(0),
        Some(Special::Infinity) => Ok(i32::MAX),
        Some(Special::MinusInfinity) => Ok(i32::MIN),
        None => check_date(decoded.civil.days()).map_err(|_| beyond_range("date", text)),
    }
}

/// A valid `YYYY-MM-DD`, which means the same in every date style. Loads have little else.
fn plain_date(text: &[u8]) -> Option<i32> {
    let &[y0, y1, y2, y3, b'-', m0, m1, b'-', d0, d1] = text else {
        return None;
    };
    let number = |digits: &[u8]| {
        let next =
            |sum: i64, digit: &u8| Some(10 * sum + i64::from(char::from(*digit).to_digit(10)?));
        digits.iter().try_fold(0, next)
    };
    let date = super::civil::Civil::date(
        number(&[y0, y1, y2, y3])?,
        number(&[m0, m1])?,
        number(&[d0, d1])?,
    );
    (date.year > 0 && date.is_valid_date()).then(|| date.days() as i32)
}

/// A timestamp without time zone. A zone in the text is ignored.
pub fn parse_timestamp(text: &str, now: Option<i64>) -> Result<i64> {
    let decoded = decode(text, now, false).map_err(|why| why.error(text, "timestamp"))?;
    let finite = || check_timestamp(decoded.civil.micros());
    special(&decoded)
        .map_or_else(finite, Ok)
        .map_err(|_| beyond_range("timestamp", text))
}

/// A timestamp with time zone. A text without a zone is read in the session's.
pub fn parse(text: &str, now: Option<i64>) -> Result<i64> {
    let invalid = |why: Invalid| why.error(text, "timestamp with time zone");
    let decoded = decode(text, now, false).map_err(invalid)?;
    if let Some(micros) = special(&decoded) {
        return Ok(micros);
    }
    let zone = decoded.zone.unwrap_or_else(style::zone);
    zone.instant(&decoded.civil)
        .map_err(|_| beyond_range("timestamp", text))
}

pub fn parse_time(text: &str, now: Option<i64>) -> Result<i64> {
    let decoded = decode(text, now, true).map_err(|why| why.error(text, "time"))?;
    Ok(decoded.civil.time)
}

/// A time and its offset. Without a zone in the text, it is the session's offset on this day.
pub fn parse_timetz(text: &str, now: Option<i64>) -> Result<(i64, i32)> {
    let invalid = |why: Invalid| why.error(text, "time with time zone");
    let decoded = decode(text, now, true).map_err(invalid)?;
    let (time, zone) = (decoded.civil.time, decoded.zone.unwrap_or_else(style::zone));
    match decoded.has_date {
        true => Ok((time, zone.offset_of(&decoded.civil))),
        false => Ok((time, offset_today(&zone, time, now)?)),
    }
}

/// The offset of a zone at a time of the current day.
pub fn offset_today(zone: &Zone, time: i64, now: Option<i64>) -> Result<i32> {
    if let Some(offset) = zone.constant_offset() {
        return Ok(offset);
    }
    style::note_dependence();
    let now = now.ok_or_else(|| {
        Error::unsupported("a time without an offset in a zone with daylight time")
            .hint("add an offset, as in 12:00+01")
    })?;
    Ok(zone.offset_of(&Civil {
        time,
        ..zone.civil(now)
    }))
}

/// A signed offset such as `+05:30`.
pub fn parse_offset(text: &str) -> Option<i32> {
    decode::offset(text).ok()
}

fn special(decoded: &Decoded) -> Option<i64> {
    decoded.special.map(|special| match special {
        Special::Epoch => 0,
        Special::Infinity => INFINITY,
        Special::MinusInfinity => MINUS_INFINITY,
    })
}
