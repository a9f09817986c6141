//! Time zones: IANA names, abbreviations and POSIX specifications.
//!
//! The rules come from the database that is compiled into the binary, never from the machine, so
//! that all nodes of one version agree.

use std::collections::HashMap;
use std::sync::{Arc, LazyLock};

use jiff::Timestamp;
use jiff::civil::DateTime;
use jiff::tz::{AmbiguousOffset, TimeZone, TimeZoneDatabase};

use super::civil::{DAYS_PER_ERA, clock};
use super::{Civil, MICROS_PER_SECOND, check_timestamp, is_finite};
use kernel_base::error::{Error, Result};

static DATABASE: LazyLock<TimeZoneDatabase> = LazyLock::new(TimeZoneDatabase::bundled);

/// The meaning of each abbreviation, as the fields of its line.
static ABBREVIATIONS: LazyLock<HashMap<&str, &str>> = LazyLock::new(|| {
    let lines = include_str!("abbreviations.txt").lines().skip(1);
    let meaning = |line: &'static str| line.trim_end_matches(" D").split_once(' ');
    lines.filter_map(meaning).collect()
});

/// The abbreviations that stand for a zone, because their offset has changed.
static CHANGED: LazyLock<HashMap<&str, Abbreviation>> = LazyLock::new(|| {
    let all = ABBREVIATIONS.iter().filter(|(_, zone)| zone.contains('/'));
    all.filter_map(|(name, zone)| Some((*name, Abbreviation::new(name, iana(zone)?))))
        .collect()
});

/// An abbreviation such as `MSK`. While its zone has another name, as in summer, it keeps the
/// offset that it had last.
#[derive(Debug)]
pub struct Abbreviation {
    rules: TimeZone,
    /// Each time at which the zone took this name, with the offset. Empty if it never did.
    uses: Vec<(Timestamp, i32)>,
}

impl Abbreviation {
    fn new(name: &str, rules: TimeZone) -> Self {
        // The transitions of a zone with daylight time never end.
        let end = instant(Civil::date(2038, 1, 1).micros() as i64);
        let uses = rules
            .following(Timestamp::MIN)
            .take_while(|change| change.timestamp() < end)
            .filter(|change| change.abbreviation().eq_ignore_ascii_case(name))
            .map(|change| (change.timestamp(), change.offset().seconds()))
            .collect();
        Self { rules, uses }
    }

    /// None if the abbreviation only stands for its zone.
    fn offset_at(&self, at: Timestamp) -> Option<i32> {
        let begun = self.uses.partition_point(|(since, _)| *since <= at);
        let (_, offset) = self.uses.get(begun.saturating_sub(1))?;
        Some(*offset)
    }
}

/// jiff's range ends with the year 9999. Later times use the rules of the same day of the
/// 400-year cycle that begins with the year 9200.
const LAST_CYCLE_YEAR: i64 = 9200;
const NAME_BYTES_MAX: usize = 255;
/// PostgreSQL's bound on the hours of a POSIX offset: one week.
const POSIX_HOURS_MAX: i32 = 167;

#[derive(Clone, Debug)]
pub enum Zone {
    /// An offset, and its abbreviation unless that is `UTC`.
    Fixed(i32, Option<Arc<str>>),
    Rules(TimeZone),
    Abbreviated(&'static Abbreviation),
}

impl Zone {
    pub const UTC: Self = Self::Fixed(0, None);

    pub fn fixed(offset: i32) -> Self {
        Self::Fixed(offset, None)
    }

    /// An IANA name in any case, or a POSIX specification such as `UTC+3`.
    pub fn named(name: &str) -> Option<Self> {
        if name.eq_ignore_ascii_case("utc") {
            return Some(Self::UTC);
        }
        if name.len() > NAME_BYTES_MAX {
            return None;
        }
        iana(name)
            .map(Self::Rules)
            .or_else(|| posix(&name.to_ascii_uppercase()))
    }

    /// `name` is in lower case.
    pub(super) fn abbreviated(name: &str) -> Option<Self> {
        let meaning = ABBREVIATIONS.get(name)?;
        let fixed = meaning.parse().ok().map(Self::fixed);
        fixed.or_else(|| CHANGED.get(name).map(Self::Abbreviated))
    }

    /// Replaces an abbreviation whose offset has changed by the zone that it belongs to.
    #[must_use]
    pub fn unabbreviated(self) -> Self {
        match self {
            Self::Abbreviated(short) => Self::Rules(short.rules.clone()),
            other => other,
        }
    }

    /// The zone that `AT TIME ZONE` means: an abbreviation takes precedence over a name.
    pub fn lookup(name: &str) -> Result<Self> {
        let found = Self::abbreviated(&name.to_ascii_lowercase()).or_else(|| Self::named(name));
        found.ok_or_else(|| unknown_zone(name))
    }

    /// The name under which the setting `TimeZone` holds `value`. A number counts hours east of
    /// Greenwich, and so does `INTERVAL '...'`.
    pub(super) fn canonical_name(value: &str) -> Option<String> {
        if let Some(seconds) = setting_offset(value) {
            let (east, west) = if seconds < 0 { ('-', '+') } else { ('+', '-') };
            let mut digits = String::new();
            super::write::write_offset(&mut digits, seconds.checked_abs()?, false);
            let name = format!("<{east}{0}>{west}{0}", &digits[1..]);
            return Self::named(&name).map(|_| name);
        }
        let name = match Self::named(value)? {
            Self::Rules(rules) => rules.iana_name().map(String::from),
            Self::Fixed(..) | Self::Abbreviated(_) => None,
        };
        Some(name.unwrap_or_else(|| value.to_ascii_uppercase()))
    }

    /// The offset, if it has never changed.
    pub(super) fn constant_offset(&self) -> Option<i32> {
        match self {
            Self::Fixed(offset, _) => Some(*offset),
            Self::Rules(rules) | Self::Abbreviated(Abbreviation { rules, .. }) => {
                let constant = rules.following(Timestamp::MIN).next().is_none();
                constant.then(|| self.offset_at(0))
            }
        }
    }

    /// The offset in force at an instant.
    pub fn offset_at(&self, micros: i64) -> i32 {
        match self {
            Self::Fixed(offset, _) => *offset,
            Self::Rules(rules) => rules.to_offset(instant(micros)).seconds(),
            Self::Abbreviated(short) => {
                let at = instant(micros);
                let of_zone = || short.rules.to_offset(at).seconds();
                short.offset_at(at).unwrap_or_else(of_zone)
            }
        }
    }

    pub fn abbreviation_at(&self, micros: i64) -> String {
        match self {
            Self::Fixed(_, name) => name.as_deref().unwrap_or("UTC").to_string(),
            Self::Rules(rules) | Self::Abbreviated(Abbreviation { rules, .. }) => rules
                .to_offset_info(instant(micros))
                .abbreviation()
                .to_string(),
        }
    }

    /// The offset of a local time. As in PostgreSQL, a skipped time takes the offset before the
    /// transition, and a repeated time takes the offset after it.
    pub fn offset_of(&self, local: &Civil) -> i32 {
        let rules = match self {
            Self::Fixed(offset, _) => return *offset,
            Self::Rules(rules) => rules,
            Self::Abbreviated(short) => {
                let of_zone = Self::Rules(short.rules.clone()).offset_of(local);
                let at = local.micros() - i128::from(of_zone) * i128::from(MICROS_PER_SECOND);
                return short
                    .offset_at(instant(in_jiff_range(at)))
                    .unwrap_or(of_zone);
            }
        };
        let mut local = Civil::from_micros(in_jiff_range(local.micros()));
        local.year = local.year.max(-9000);
        let (hour, minute, micros) = clock(local.time);
        let (year, month, day) = (local.year as i16, local.month as i8, local.day as i8);
        let second = (micros / MICROS_PER_SECOND) as i8;
        let local = DateTime::new(year, month, day, hour as i8, minute as i8, second, 0);
        match rules
            .to_ambiguous_timestamp(local.unwrap_or(DateTime::MIN))
            .offset()
        {
            AmbiguousOffset::Unambiguous { offset } => offset.seconds(),
            AmbiguousOffset::Gap { before, .. } => before.seconds(),
            AmbiguousOffset::Fold { after, .. } => after.seconds(),
        }
    }

    /// The local reading of a finite instant.
    pub fn civil(&self, micros: i64) -> Civil {
        Civil::shifted(micros, self.offset_at(micros))
    }

    /// The instant of a local reading.
    pub fn instant(&self, local: &Civil) -> Result<i64> {
        let offset = i64::from(self.offset_of(local)) * MICROS_PER_SECOND;
        check_timestamp(local.micros() - i128::from(offset))
    }

    /// Converts a timestamp with time zone to one without.
    pub fn to_local(&self, micros: i64) -> Result<i64> {
        match is_finite(micros) {
            true => check_timestamp(self.civil(micros).micros()),
            false => Ok(micros),
        }
    }

    /// Converts a timestamp without time zone to one with.
    pub fn to_utc(&self, local: i64) -> Result<i64> {
        match is_finite(local) {
            true => self.instant(&Civil::from_micros(local)),
            false => Ok(local),
        }
    }
}

pub(super) fn unknown_zone(name: &str) -> Error {
    Error::invalid_parameter(format!("time zone \"{name}\" not recognized"))
}

fn iana(name: &str) -> Option<TimeZone> {
    DATABASE.get(name).ok().filter(|rules| !rules.is_unknown())
}

fn in_jiff_range(micros: i128) -> i64 {
    let start = Civil::date(LAST_CYCLE_YEAR, 1, 1).micros();
    let cycle = i128::from(DAYS_PER_ERA * super::MICROS_PER_DAY);
    let micros = if micros > start {
        start + (micros - start) % cycle
    } else {
        micros
    };
    i64::try_from(micros).unwrap_or(i64::MIN)
}

fn instant(micros: i64) -> Timestamp {
    let seconds = in_jiff_range(micros.into()).div_euclid(MICROS_PER_SECOND);
    Timestamp::from_second(seconds).unwrap_or(Timestamp::MIN)
}

fn setting_offset(value: &str) -> Option<i32> {
    let lower = value.to_ascii_lowercase();
    let Some(rest) = lower.strip_prefix("interval") else {
        let hours = value
            .parse::<f64>()
            .ok()
            .filter(|hours| hours.is_finite())?;
        return Some((hours * 3600.0) as i32);
    };
    match crate::interval::parse(rest.split('\'').nth(1)?).ok()? {
        crate::Value::Interval {
            months: 0,
            days: 0,
            micros,
        } => i32::try_from(micros / MICROS_PER_SECOND).ok(),
        _ => None,
    }
}

/// `NAME offset [DST-NAME [offset] [,rules]]`. The offset counts westwards.
fn posix(text: &str) -> Option<Zone> {
    let (name, rest) = match text.strip_prefix('<') {
        Some(quoted) => quoted.split_once('>')?,
        None => text.split_at(text.find(|c: char| c.is_ascii_digit() || "+-,".contains(c))?),
    };
    let unsigned = rest.strip_prefix(['+', '-']).unwrap_or(rest);
    if !unsigned
        .bytes()
        .all(|byte| byte.is_ascii_digit() || byte == b':')
    {
        // Without rules, PostgreSQL applies those of the United States.
        let rules = if text.contains(',') {
            ""
        } else {
            ",M3.2.0,M11.1.0"
        };
        return TimeZone::posix(&format!("{text}{rules}"))
            .ok()
            .map(Zone::Rules);
    }
    let mut parts = unsigned.split(':');
    let mut west = 0;
    for ((most, unit), part) in [(POSIX_HOURS_MAX, 3600), (59, 60), (60, 1)]
        .iter()
        .zip(&mut parts)
    {
        west += part.parse::<i32>().ok().filter(|number| number <= most)? * unit;
    }
    let offset = if rest.starts_with('-') { west } else { -west };
    parts
        .next()
        .is_none()
        .then(|| Zone::Fixed(offset, Some(name.into())))
}

/// A row of `pg_timezone_names`.
#[derive(Clone, Debug)]
pub struct ZoneName {
    pub name: String,
    pub abbreviation: String,
    /// Seconds east of Greenwich.
    pub offset: i32,
    pub is_dst: bool,
}

/// All named zones, with their state at the instant `now`.
pub fn zone_names(now: i64) -> Vec<ZoneName> {
    let describe = |name: &str| {
        let rules = iana(name)?;
        let info = rules.to_offset_info(instant(now));
        Some(ZoneName {
            name: name.to_string(),
            abbreviation: info.abbreviation().to_string(),
            offset: info.offset().seconds(),
            is_dst: info.dst().is_dst(),
        })
    };
    DATABASE
        .available()
        .filter_map(|name| describe(name.as_str()))
        .collect()
}
