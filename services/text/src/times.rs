//! Durations and times as users spell them. Every command and job file reads them here.
//!
//! All flags accept the same spellings. They differ in their bounds, and in whether they look
//! forward or back. A time without an offset is refused, unless the local zone and UTC read it alike.
//! Only Slurm's options read it as local, as Slurm does.

use std::time::{Duration, SystemTime};

use chrono::{
    DateTime, Days, FixedOffset, Local, NaiveDate, NaiveTime, SecondsFormat, TimeDelta, TimeZone,
};

const DURATION_MAX: Duration = Duration::from_secs(1_000_000_000);
const DURATION_EXAMPLES: &str = "such as 90s, 1h30m or 01:30:00";
const PAST_EXAMPLES: &str =
    "expected a time such as '2026-01-31 14:00+01', an age such as 10m, or a commit stamp";
/// The names that at(1) and Slurm have for hours of the day.
const NAMED_HOURS: [(&str, u32); 5] = [
    ("midnight", 0),
    ("elevenses", 11),
    ("noon", 12),
    ("fika", 15),
    ("teatime", 16),
];

/// A duration without bounds: `90s`, `1h30m`, `[DAYS-]HH:MM:SS`, `MM:SS` or `DAYS-HH[:MM]`.
pub fn span(text: &str) -> Result<Duration, String> {
    let text = text.trim();
    let parsed = if text.contains([':', '-']) {
        clock_duration(text)
    } else {
        humantime::parse_duration(text).ok()
    };
    parsed.ok_or_else(|| format!("expected a duration, {DURATION_EXAMPLES}"))
}

fn bounded(text: &str, min: Duration, max: Duration, bounds: &str) -> Result<Duration, String> {
    let parsed = span(text).ok().filter(|span| (min..=max).contains(span));
    parsed.ok_or_else(|| format!("expected a duration from {bounds}, {DURATION_EXAMPLES}"))
}

pub fn duration(text: &str) -> Result<Duration, String> {
    bounded(
        text,
        Duration::from_millis(1),
        DURATION_MAX,
        "1ms to 30 years",
    )
}

pub fn duration_or_zero(text: &str) -> Result<Duration, String> {
    let zero = span(text).ok().filter(Duration::is_zero);
    zero.map_or_else(|| duration(text), Ok)
}

/// For how long a command itself waits or measures.
pub fn short_duration(text: &str) -> Result<Duration, String> {
    let (min, max) = (Duration::from_millis(10), Duration::from_secs(86_400));
    bounded(text, min, max, "10ms to 24h")
}

/// For how long a credential is valid.
pub fn lifetime(text: &str, max: Duration) -> Result<Duration, String> {
    let bounds = format!("1s to {}", humantime::format_duration(max));
    bounded(text, Duration::from_secs(1), max, &bounds)
}

fn clock_duration(text: &str) -> Option<Duration> {
    let (days, clock) = text.split_once('-').unzip();
    let fields = clock.unwrap_or(text).split(':').map(whole_number);
    let fields: Vec<u64> = fields.map(|n| n.map(u64::from)).collect::<Option<_>>()?;
    let seconds = match (days, &fields[..]) {
        (_, [hours, minutes, seconds]) => hours * 3600 + minutes * 60 + seconds,
        (None, [minutes, seconds]) => minutes * 60 + seconds,
        (Some(_), [hours, minutes]) => hours * 3600 + minutes * 60,
        (Some(_), [hours]) => hours * 3600,
        _ => return None,
    };
    let days = days.map_or(Some(0), whole_number)?;
    Some(Duration::from_secs(u64::from(days) * 86_400 + seconds))
}

fn whole_number(text: &str) -> Option<u32> {
    crate::units::whole_number(text)?.try_into().ok()
}

/// A duration with units. A mistyped time of day, date or commit stamp must not pass for one.
fn span_with_units(text: &str) -> Option<Duration> {
    span(text).ok().filter(|_| !text.contains([':', '-']))
}

/// How long ago: `10m`, `-10m`, `now-10m`, `10m ago`, `-00:10:00` or `now`.
pub fn age(text: &str) -> Option<Duration> {
    let text = text.trim();
    let marked = ["now-", "-"].iter().find_map(|p| text.strip_prefix(p));
    match marked.or_else(|| text.strip_suffix(" ago")) {
        // SQL reads -01:30 as hours and minutes, and a duration is minutes and seconds.
        Some(rest) if rest.matches(':').count() == 1 || rest.contains('-') => None,
        Some(rest) => span(rest).ok(),
        None if text == "now" => Some(Duration::ZERO),
        None => span_with_units(text),
    }
}

/// How long from now: `10m`, `+10m`, `now+10m`, `in 10m` or `now`.
fn delay(text: &str) -> Option<Duration> {
    let after_now = text.strip_prefix("now").map_or(text, str::trim_start);
    let delay = match ["+", "in "].iter().find_map(|p| after_now.strip_prefix(p)) {
        Some(rest) => span(rest).ok(),
        None if text == "now" => Some(Duration::ZERO),
        None => span_with_units(text),
    };
    delay.filter(|delay| *delay <= DURATION_MAX)
}

/// `22:30`, `22:30:05.5`, `4pm`, `4:30 PM` or `noon`.
fn time_of_day(text: &str) -> Option<NaiveTime> {
    let text = text.trim().to_ascii_lowercase();
    if let Some((_, hour)) = NAMED_HOURS.iter().find(|(name, _)| *name == text) {
        return NaiveTime::from_hms_opt(*hour, 0, 0);
    }
    // chrono needs minutes.
    let text = match text.find(['a', 'p']).filter(|_| !text.contains(':')) {
        Some(at) => format!("{}:00{}", text[..at].trim_end(), &text[at..]),
        None => text,
    };
    let formats = ["%H:%M", "%H:%M:%S%.f", "%I:%M %p", "%I:%M:%S %p"];
    let parse = |format| NaiveTime::parse_from_str(&text, format).ok();
    formats.into_iter().find_map(parse)
}

/// Splits `Z`, `UTC`, `+01`, `-0130` or `+01:30` off the end of a time.
fn split_offset(text: &str) -> Option<(&str, FixedOffset)> {
    let upper = text.to_ascii_uppercase();
    if let Some(time) = upper.strip_suffix('Z').or(upper.strip_suffix("UTC")) {
        return Some((text[..time.len()].trim_end(), FixedOffset::east_opt(0)?));
    }
    let (time, offset) = text.split_at(text.rfind(['+', '-'])?);
    let epoch =
        DateTime::parse_from_str(&format!("1970-01-01 00:00 {offset}"), "%F %R %#z").ok()?;
    Some((time.trim_end(), *epoch.offset()))
}

/// A date with or without a time of day. `now` gives the zone and the current day.
fn dated<Z: TimeZone>(text: &str, now: &DateTime<Z>) -> Option<DateTime<Z>> {
    let (today, lower) = (now.date_naive(), text.to_ascii_lowercase());
    let named = [("yesterday", -1), ("today", 0), ("tomorrow", 1)];
    let named = named
        .iter()
        .find_map(|(name, days)| Some((today + TimeDelta::days(*days), lower.strip_prefix(name)?)));
    // A two-digit year is more likely a day or a month in another order.
    let has_year = lower.find('-') == Some(4);
    let iso = NaiveDate::parse_and_remainder(&lower, "%F").ok();
    let (date, rest) = named.or(iso.filter(|_| has_year))?;
    let time = if rest.is_empty() {
        NaiveTime::MIN
    } else {
        time_of_day(rest.strip_prefix([' ', 't'])?)?
    };
    at_local_time(now, date, time)
}

fn at_local_time<Z: TimeZone>(
    now: &DateTime<Z>,
    date: NaiveDate,
    time: NaiveTime,
) -> Option<DateTime<Z>> {
    now.timezone()
        .from_local_datetime(&date.and_time(time))
        .earliest()
}

/// Which occurrence a time of day without a date stands for.
#[derive(Clone, Copy)]
enum Occurrence {
    Next,
    Latest,
}

impl Occurrence {
    /// Reads a time without an offset in the zone of `now`.
    fn in_zone<Z: TimeZone>(self, text: &str, now: &DateTime<Z>) -> Option<DateTime<FixedOffset>> {
        let Some(time) = time_of_day(text) else {
            return Some(dated(text, now)?.fixed_offset());
        };
        let today = now.date_naive();
        let found = (0..3).map(Days::new).find_map(|days| match self {
            Self::Next => at_local_time(now, today + days, time).filter(|moment| moment > now),
            Self::Latest => at_local_time(now, today - days, time).filter(|moment| moment <= now),
        });
        Some(found?.fixed_offset())
    }

    fn with_offset<Z: TimeZone>(
        self,
        text: &str,
        now: &DateTime<Z>,
    ) -> Option<DateTime<FixedOffset>> {
        let (time, offset) = split_offset(text)?;
        self.in_zone(time, &now.with_timezone(&offset))
    }

    /// `None` if the text is no time. Fails if it has two meanings.
    fn read<Z: TimeZone>(
        self,
        text: &str,
        now: &DateTime<Z>,
    ) -> Result<Option<DateTime<FixedOffset>>, String> {
        let Some(utc) = self.in_zone(text, &now.to_utc()) else {
            return Ok(self.with_offset(text, now));
        };
        let spelled =
            |time: DateTime<FixedOffset>| time.to_rfc3339_opts(SecondsFormat::AutoSi, true);
        match self.in_zone(text, now) {
            Some(local) if local == utc => Ok(Some(utc)),
            Some(local) => Err(format!(
                "{text:?} needs an offset: write {} for local time, or {} for UTC",
                spelled(local),
                spelled(utc)
            )),
            None => Err(format!(
                "{text:?} needs an offset: the local zone skips that time, and {} is UTC",
                spelled(utc)
            )),
        }
    }

    /// As Slurm reads a time: without an offset, it is local.
    fn read_local(self, text: &str) -> Option<DateTime<FixedOffset>> {
        let now = Local::now();
        let local = self.in_zone(text, &now);
        local.or_else(|| self.with_offset(text, &now))
    }
}

/// `time`, or else the end of the delay `text`, as RFC 3339.
fn start_time(text: &str, time: Option<DateTime<FixedOffset>>) -> Result<String, String> {
    let example = "expected a time such as 22:30+01, 2030-01-31T08:00:00Z or +10m";
    let time = time.map(|time| time.with_timezone(&Local));
    let time = time.or_else(|| Some(Local::now() + delay(text)?));
    Ok(time.ok_or(example)?.to_rfc3339())
}

/// A time or a delay, as RFC 3339. A time of day is its next occurrence.
pub fn future(text: &str) -> Result<String, String> {
    let text = text.trim();
    start_time(text, Occurrence::Next.read(text, &Local::now())?)
}

/// As [`future`], for Slurm's options.
pub fn future_local(text: &str) -> Result<String, String> {
    let text = text.trim();
    start_time(text, Occurrence::Next.read_local(text))
}

/// `time`, or else the moment of the age `text`.
fn past_time(text: &str, time: Option<DateTime<FixedOffset>>) -> Result<SystemTime, String> {
    if let Some(age) = age(text) {
        let moment = SystemTime::now().checked_sub(age);
        return Ok(moment.map_or(SystemTime::UNIX_EPOCH, |at| at.max(SystemTime::UNIX_EPOCH)));
    }
    let example = "expected a time such as '2026-01-31 14:00+01', or a duration such as 10m";
    Ok(time.ok_or(example)?.into())
}

/// A time or an age. A time of day is its latest occurrence.
pub fn past(text: &str) -> Result<SystemTime, String> {
    past_time(text, Occurrence::Latest.read(text.trim(), &Local::now())?)
}

/// As [`past`], for Slurm's options.
pub fn past_local(text: &str) -> Result<SystemTime, String> {
    past_time(text, Occurrence::Latest.read_local(text.trim()))
}

/// A time or an age as SQL text, for a server to resolve by its own clock. Other text, such as a
/// commit stamp or the name of a snapshot, is left for the server to read or refuse.
pub fn past_utc(text: &str) -> Result<String, String> {
    past_utc_at(text, &Local::now())
}

fn past_utc_at<Z: TimeZone>(text: &str, now: &DateTime<Z>) -> Result<String, String> {
    // In a SQL interval, M means minutes instead of months.
    let is_sql_interval = text.starts_with('-') && text.contains('M');
    if is_sql_interval || text.parse::<u64>().is_ok() {
        return Ok(text.into());
    }
    if let Some(age) = age(text) {
        return Ok(format!("-{}", sql_interval(age)));
    }
    if let Some(moment) = Occurrence::Latest.read(text.trim(), now)? {
        return Ok(moment.to_utc().format("%F %T%.6f+00").to_string());
    }
    // The server knows more spellings of a time, and reads them in its own zone.
    let is_name = text.starts_with(char::is_alphabetic) && !text.contains([' ', ':', '/', ',']);
    let is_utc = now.naive_local() == now.naive_utc();
    if is_name || text.starts_with('-') || is_utc {
        return Ok(text.into());
    }
    Err(format!("cannot read {text:?}: {PAST_EXAMPLES}"))
}

/// A time, an age or a commit stamp, as a commit stamp.
pub fn past_stamp(text: &str) -> Result<i64, String> {
    let text = text.trim();
    let now = Local::now();
    let stamp = text.parse::<i64>().ok().filter(|stamp| *stamp >= 0);
    let ago = || {
        now.timestamp_micros()
            .checked_sub(age(text)?.as_micros().try_into().ok()?)
    };
    let time = Occurrence::Latest.read(text, &now)?;
    let stamp = stamp.or_else(ago).or(time.map(|at| at.timestamp_micros()));
    Ok(stamp.ok_or(PAST_EXAMPLES)?.max(0))
}

pub fn sql_interval(duration: Duration) -> String {
    match duration.subsec_micros() {
        0 => format!("{} seconds", duration.as_secs()),
        micros => format!("{}.{micros:06} seconds", duration.as_secs()),
    }
}

/// A resolved time for a message: in the local zone, with its offset. Every flag reads it back.
pub fn shown(time: impl Into<DateTime<Local>>) -> String {
    time.into().to_rfc3339_opts(SecondsFormat::Micros, true)
}

/// As [`shown`], for a commit stamp.
pub fn shown_stamp(stamp: u64) -> String {
    shown(SystemTime::UNIX_EPOCH + Duration::from_micros(stamp))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn durations_take_units_or_a_clock() {
        for text in [
            "90m", "1h30m", "1.5h", "5400s", "01:30:00", "00:90:00", "90:00", "0-1:30",
        ] {
            assert_eq!(duration(text), Ok(Duration::from_secs(5400)), "{text}");
            assert_eq!(short_duration(text), duration(text));
        }
        assert_eq!(duration("2-03:00:01"), Ok(Duration::from_secs(183_601)));
        for text in ["", "90", "0s", "-5s", "1:2:3:4", "soon", "99999999999999-0"] {
            assert!(duration(text).unwrap_err().contains("90s"), "{text}");
        }
        assert!(short_duration("25h").is_err());
        assert_eq!(duration_or_zero("0"), Ok(Duration::ZERO));
    }

    #[test]
    fn a_time_without_an_offset_is_refused_outside_utc_with_both_spellings() {
        let now = DateTime::parse_from_rfc3339("2030-01-31T12:00:00+02:00").unwrap();
        let at = |text| Occurrence::Next.read(text, &now);
        for (text, local) in [
            ("22:30", "2030-01-31T22:30:00"),
            ("08:00:05", "2030-02-01T08:00:05"),
            ("4pm", "2030-01-31T16:00:00"),
            ("12:30 AM", "2030-02-01T00:30:00"),
            ("midnight", "2030-02-01T00:00:00"),
            ("tomorrow", "2030-02-01T00:00:00"),
            ("tomorrow teatime", "2030-02-01T16:00:00"),
            ("2030-03-01", "2030-03-01T00:00:00"),
            ("2030-03-01 08:00", "2030-03-01T08:00:00"),
        ] {
            let utc = Occurrence::Next.read(text, &now.to_utc()).unwrap().unwrap();
            let utc = utc.format("%FT%TZ");
            let spellings = format!("write {local}+02:00 for local time, or {utc} for UTC");
            assert!(at(text).unwrap_err().ends_with(&spellings), "{text}");
            assert!(past_utc_at(text, &now).is_err(), "{text}");
        }
        for text in ["2030/01/30 08:00", "Jan 30 2030", "20300130T0800"] {
            assert!(past_utc_at(text, &now).is_err(), "{text}");
        }
        assert_eq!(past_utc_at("night-1", &now).unwrap(), "night-1");
        for (text, expected) in [
            ("2030-03-01T08:00:00Z", "2030-03-01T10:00:00"),
            ("2030-03-01 08:00:00+01", "2030-03-01T09:00:00"),
            ("2030-03-01 08:00 UTC", "2030-03-01T10:00:00"),
            ("2030-03-01 08:00 -0130", "2030-03-01T11:30:00"),
            ("22:30+02", "2030-01-31T22:30:00"),
            ("11:00Z", "2030-01-31T13:00:00"),
            ("tomorrow 4pm +01:00", "2030-02-01T17:00:00"),
        ] {
            let expected = DateTime::parse_from_rfc3339(&format!("{expected}+02:00"));
            assert_eq!(at(text), Ok(expected.ok()), "{text}");
        }
        for text in [
            "",
            "25:00",
            "2030-02-30",
            "1-2",
            "01-02-03",
            "later",
            "+10m",
        ] {
            assert_eq!(at(text), Ok(None), "{text}");
        }
        for (text, seconds) in [("+10m", 600), ("now+1hour", 3600), ("5s", 5)] {
            assert_eq!(delay(text), Some(Duration::from_secs(seconds)), "{text}");
        }
    }

    #[test]
    fn a_past_moment_is_a_time_or_an_age() {
        let hour = SystemTime::UNIX_EPOCH + Duration::from_secs(3600);
        for text in [
            "1970-01-01T01:00:00Z",
            "1970-01-01 03:00:00+02",
            &shown(hour),
        ] {
            assert_eq!(past(text), Ok(hour), "{text}");
            assert_eq!(past_utc(text).unwrap(), "1970-01-01 01:00:00.000000+00");
        }
        assert_eq!(past_local("2026-01-31"), past_local("2026-01-31 00:00"));
        for text in ["1h30m", "-1h30m", "90 min ago", "now-90m", "-01:30:00"] {
            assert_eq!(age(text), Some(Duration::from_secs(5400)), "{text}");
            assert_eq!(past_utc(text).unwrap(), "-5400 seconds");
        }
        for text in ["1766000000000000", "-infinity", "-01:30", "-5M", "soon"] {
            assert_eq!(past_utc(text).unwrap(), text);
        }
        assert!(past("soon").is_err());
    }
}
