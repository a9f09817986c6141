//! The templates of `to_char`, `to_date` and `to_timestamp`, such as `YYYY-MM-DD HH24:MI`.
//!
//! Names are English, as in PostgreSQL's locale C.

mod read;
mod write;

pub use read::{read_date, read_timestamp};
pub use write::{format_interval, format_timestamp};

#[derive(Clone, Copy, PartialEq, Eq)]
enum Key {
    /// With or without full stops, here and for `Meridiem`.
    Era(bool),
    Meridiem(bool),
    Century,
    /// In full or abbreviated, here and for `MonthName`.
    DayName(bool),
    MonthName(bool),
    DayOfYear,
    Day,
    Weekday,
    /// So many digits of the fraction of a second.
    Fraction(u32),
    Hour24,
    Hour12,
    IsoDayOfYear,
    IsoWeekday,
    IsoWeek,
    /// So many of the last digits, here and for `Year`.
    IsoYear(u32),
    Year(u32),
    YearWithComma,
    Julian,
    Minute,
    Month,
    Offset,
    OffsetHour,
    OffsetMinute,
    ZoneName,
    Quarter,
    RomanMonth,
    SecondOfDay,
    Second,
    Week,
    WeekOfMonth,
    /// `FX`: the input must follow the template exactly.
    Exact,
}

use Key::*;

/// A keyword stands before the keywords that are its prefixes.
#[rustfmt::skip]
const KEYWORDS: &[(&str, Key)] = &[
    ("A.D.", Era(true)), ("B.C.", Era(true)), ("AD", Era(false)), ("BC", Era(false)),
    ("A.M.", Meridiem(true)), ("P.M.", Meridiem(true)),
    ("AM", Meridiem(false)), ("PM", Meridiem(false)),
    ("CC", Century), ("DAY", DayName(true)), ("DY", DayName(false)),
    ("DDD", DayOfYear), ("DD", Day), ("D", Weekday),
    ("FF1", Fraction(1)), ("FF2", Fraction(2)), ("FF3", Fraction(3)), ("FF4", Fraction(4)),
    ("FF5", Fraction(5)), ("FF6", Fraction(6)), ("MS", Fraction(3)), ("US", Fraction(6)),
    ("FX", Exact), ("HH24", Hour24), ("HH12", Hour12), ("HH", Hour12),
    ("IDDD", IsoDayOfYear), ("ID", IsoWeekday), ("IW", IsoWeek),
    ("IYYY", IsoYear(4)), ("IYY", IsoYear(3)), ("IY", IsoYear(2)), ("I", IsoYear(1)),
    ("J", Julian), ("MI", Minute), ("MM", Month),
    ("MONTH", MonthName(true)), ("MON", MonthName(false)),
    ("OF", Offset), ("Q", Quarter), ("RM", RomanMonth),
    ("SSSSS", SecondOfDay), ("SSSS", SecondOfDay), ("SS", Second),
    ("TZH", OffsetHour), ("TZM", OffsetMinute), ("TZ", ZoneName),
    ("WW", Week), ("W", WeekOfMonth), ("Y,YYY", YearWithComma),
    ("YYYY", Year(4)), ("YYY", Year(3)), ("YY", Year(2)), ("Y", Year(1)),
];

const ROMAN_MONTHS: [&str; 12] = [
    "I", "II", "III", "IV", "V", "VI", "VII", "VIII", "IX", "X", "XI", "XII",
];

#[derive(Clone, Copy, PartialEq, Eq)]
enum Case {
    Upper,
    Lower,
    Capitalized,
}

/// A keyword with its modifiers.
#[derive(Clone, Copy)]
struct Pattern {
    key: Key,
    name: &'static str,
    case: Case,
    /// `FM`: no padding.
    fill: bool,
    /// `TM`: no padding of names.
    translated: bool,
    /// `TH` or `th`.
    ordinal: Option<Case>,
}

#[derive(Clone, Copy)]
enum Item {
    Pattern(Pattern),
    /// A character outside quotes.
    Plain(char),
    Quoted(char),
}

/// The items of a template, in order.
struct Items<'a> {
    rest: &'a str,
    quoted: bool,
}

fn items(template: &str) -> Items<'_> {
    Items {
        rest: template,
        quoted: false,
    }
}

impl Items<'_> {
    fn eat(&mut self, prefix: &str) -> bool {
        self.rest
            .strip_prefix(prefix)
            .map(|rest| self.rest = rest)
            .is_some()
    }

    fn character(&mut self) -> Option<char> {
        let first = self.rest.chars().next()?;
        self.rest = &self.rest[first.len_utf8()..];
        Some(first)
    }

    fn pattern(&mut self) -> Option<Pattern> {
        let fill = self.eat("FM") || self.eat("fm");
        let translated = !fill && (self.eat("TM") || self.eat("tm"));
        let (name, key, case) = KEYWORDS.iter().find_map(|&(name, key)| {
            let text = self
                .rest
                .get(..name.len())
                .filter(|t| t.eq_ignore_ascii_case(name))?;
            let is_lower = |text: &str| !text.bytes().any(|byte| byte.is_ascii_uppercase());
            let case = match key {
                _ if text == name => Case::Upper,
                _ if is_lower(text) => Case::Lower,
                DayName(_) | MonthName(_) if is_lower(&text[1..]) => Case::Capitalized,
                _ => return None,
            };
            Some((name, key, case))
        })?;
        self.rest = &self.rest[name.len()..];
        let ordinal = match self.eat("TH") {
            true => Some(Case::Upper),
            false => self.eat("th").then_some(Case::Lower),
        };
        Some(Pattern {
            key,
            name,
            case,
            fill,
            translated,
            ordinal,
        })
    }
}

impl Iterator for Items<'_> {
    type Item = Item;

    fn next(&mut self) -> Option<Item> {
        loop {
            if !self.quoted
                && let Some(pattern) = self.pattern()
            {
                return Some(Item::Pattern(pattern));
            }
            match self.character()? {
                '"' => self.quoted = !self.quoted,
                '\\' if self.quoted => return Some(Item::Quoted(self.character().unwrap_or('\\'))),
                '\\' if self.eat("\"") => return Some(Item::Plain('"')),
                other if self.quoted => return Some(Item::Quoted(other)),
                other => return Some(Item::Plain(other)),
            }
        }
    }
}

/// The English ordinal suffix of a number's digits, in lower case.
pub fn ordinal_suffix(digits: &str) -> &'static str {
    match digits.as_bytes() {
        [.., b'1', _] => "th",
        [.., b'1'] => "st",
        [.., b'2'] => "nd",
        [.., b'3'] => "rd",
        _ => "th",
    }
}
