//! Splits the text of a date or time into fields, and knows the words that it may contain.

use super::decode::Special;
use super::{Invalid, Parsed};
use crate::time::civil::{MONTHS, WEEKDAYS};

/// PostgreSQL's bounds on the fields of one text, and on their total length.
const FIELDS_MAX: usize = 25;
const FIELD_BYTES_MAX: usize = 153;

#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Kind {
    /// Digits with at most one decimal point.
    Number,
    /// Parts joined by `-`, `/` or `.`: a date or a zone's name.
    Date,
    /// Digits joined by colons.
    Time,
    /// A sign and digits.
    Offset,
    Word,
}

pub(super) type Token<'a> = (Kind, &'a str);

#[derive(Clone, Copy)]
pub(super) enum Word {
    Month(i64),
    Weekday,
    Special(Special),
    Now,
    /// Today's date plus so many days.
    Day(i64),
    Midnight,
    Afternoon(bool),
    BeforeChrist(bool),
    /// The next field is a Julian day.
    Julian,
    /// The `T` of ISO 8601: the next field is a time.
    TimeFollows,
    /// `DST`: one hour is added to the zone's offset.
    Daylight,
    Noise,
}

impl Word {
    pub(super) fn named(word: &str) -> Option<Self> {
        let is =
            |name: &&str| name.eq_ignore_ascii_case(word) || name[..3].eq_ignore_ascii_case(word);
        Some(match word {
            "t" => Self::TimeFollows,
            "epoch" => Self::Special(Special::Epoch),
            "infinity" | "+infinity" => Self::Special(Special::Infinity),
            "-infinity" => Self::Special(Special::MinusInfinity),
            "now" => Self::Now,
            "yesterday" => Self::Day(-1),
            "today" => Self::Day(0),
            "tomorrow" => Self::Day(1),
            "allballs" => Self::Midnight,
            "am" | "pm" => Self::Afternoon(word == "pm"),
            "ad" | "bc" => Self::BeforeChrist(word == "bc"),
            "j" | "jd" | "julian" => Self::Julian,
            "dst" => Self::Daylight,
            "at" | "on" => Self::Noise,
            "sept" => Self::Month(9),
            "tues" | "weds" | "thur" | "thurs" => Self::Weekday,
            _ if WEEKDAYS.iter().any(is) => Self::Weekday,
            _ => Self::Month(MONTHS.iter().position(is)? as i64 + 1),
        })
    }
}

/// `text` is in lower case.
pub(super) fn split(text: &str) -> Parsed<Vec<Token<'_>>> {
    let (mut tokens, mut rest, mut bytes) = (Vec::new(), text, 0);
    while let Some(first) = rest.bytes().next() {
        let (kind, length) = match first {
            b'0'..=b'9' => numeric(rest),
            b'.' => (Kind::Number, run(rest, 1, |byte| byte.is_ascii_digit())),
            b'a'..=b'z' => alphabetic(rest),
            b'+' | b'-' => signed(rest)?,
            _ if first.is_ascii_whitespace() || first.is_ascii_punctuation() => {
                rest = &rest[1..];
                continue;
            }
            _ => return Err(Invalid::Syntax),
        };
        bytes += length + 1;
        if tokens.len() == FIELDS_MAX || bytes > FIELD_BYTES_MAX {
            return Err(Invalid::Syntax);
        }
        tokens.push((kind, &rest[..length]));
        rest = &rest[length..];
    }
    Ok(tokens)
}

/// The end of the run of accepted bytes that starts at `from`.
fn run(text: &str, from: usize, accept: impl Fn(u8) -> bool) -> usize {
    from + text
        .bytes()
        .skip(from)
        .take_while(|byte| accept(*byte))
        .count()
}

fn numeric(text: &str) -> (Kind, usize) {
    let at = |index: usize| text.as_bytes().get(index).copied().unwrap_or(0);
    let end = run(text, 0, |byte| byte.is_ascii_digit());
    match at(end) {
        b':' => (
            Kind::Time,
            run(text, end, |b| b.is_ascii_digit() || b == b':' || b == b'.'),
        ),
        mark @ (b'-' | b'/' | b'.') if at(end + 1).is_ascii_digit() => {
            let second = run(text, end + 1, |byte| byte.is_ascii_digit());
            if at(second) == mark {
                return (
                    Kind::Date,
                    run(text, second, |b| b.is_ascii_digit() || b == mark),
                );
            }
            (
                if mark == b'.' {
                    Kind::Number
                } else {
                    Kind::Date
                },
                second,
            )
        }
        mark @ (b'-' | b'/' | b'.') => (
            Kind::Date,
            run(text, end, |b| b.is_ascii_alphanumeric() || b == mark),
        ),
        _ => (Kind::Number, end),
    }
}

fn alphabetic(text: &str) -> (Kind, usize) {
    let end = run(text, 0, |byte| byte.is_ascii_alphabetic());
    let continues = match text.as_bytes().get(end) {
        Some(b'-' | b'/' | b'.') => true,
        Some(b'+' | b'0'..=b'9') => Word::named(&text[..end]).is_none(),
        _ => false,
    };
    match continues {
        true => (
            Kind::Date,
            run(text, end, |b| {
                b.is_ascii_alphanumeric() || b"+-/_.:".contains(&b)
            }),
        ),
        false => (Kind::Word, end),
    }
}

fn signed(text: &str) -> Parsed<(Kind, usize)> {
    let start = run(text, 1, |byte| byte.is_ascii_whitespace());
    match text.as_bytes().get(start) {
        Some(b'0'..=b'9') => Ok((
            Kind::Offset,
            run(text, start, |b| b.is_ascii_digit() || b":.-".contains(&b)),
        )),
        Some(b'a'..=b'z') => Ok((Kind::Word, run(text, start, |b| b.is_ascii_alphabetic()))),
        _ => Err(Invalid::Syntax),
    }
}
