//! Sizes, durations, times and ranges as users spell them. Each error gives an example.

use std::time::Duration;

use chrono::{DateTime, Days, Local, NaiveDate, NaiveDateTime, NaiveTime, TimeZone};

const ARRAY_TASKS_MAX: u64 = 10_000_000;
const INDEX_MAX: u64 = 1_000_000_000_000_000;
const DURATION_MAX: Duration = Duration::from_secs(1_000_000_000);

/// The indexes of an array job.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Array {
    /// First, last and stride, in ascending order.
    pub ranges: Vec<[u64; 3]>,
    pub throttle: Option<u32>,
}

/// Bytes. K, M, G and T are powers of 1024, with or without `B` or `iB`.
pub fn size(text: &str) -> Result<u64, String> {
    let text = text.trim();
    let unit_at = text.find(|c: char| !c.is_ascii_digit() && c != '.');
    let (number, unit) = text.split_at(unit_at.unwrap_or(text.len()));
    let unit = unit.trim().to_ascii_lowercase();
    let is_unit = |prefix: &str| {
        ["", "b", "i", "ib"]
            .iter()
            .any(|s| unit == format!("{prefix}{s}"))
    };
    let power = match ["k", "m", "g", "t"].into_iter().position(is_unit) {
        None if unit == "b" || text == "0" => Some(0),
        position => position.map(|position| position as i32 + 1),
    };
    let bytes = number.parse::<f64>().ok().zip(power);
    match bytes.map(|(number, power)| number * 1024_f64.powi(power)) {
        Some(bytes) if bytes <= 1e18 => Ok(bytes.ceil() as u64),
        _ => Err("expected a size with a unit, such as 512M, 4G or 4GiB".into()),
    }
}

/// `90s`, `1h30m`, `[DAYS-]HH:MM:SS`, `MM:SS` or `DAYS-HH[:MM]`.
pub fn duration(text: &str) -> Result<Duration, String> {
    let text = text.trim();
    let parsed = match text.contains([':', '-']) {
        true => clock_duration(text),
        false => humantime::parse_duration(text).ok(),
    };
    let allowed = Duration::from_millis(1)..=DURATION_MAX;
    let example = "expected a duration from 1ms to 30 years, such as 90s, 1h30m or 01:30:00";
    parsed
        .filter(|duration| allowed.contains(duration))
        .ok_or_else(|| example.into())
}

fn clock_duration(text: &str) -> Option<Duration> {
    let (days, clock) = text.split_once('-').unzip();
    let fields = clock.unwrap_or(text).split(':').map(whole_number);
    let fields: Vec<u64> = fields.collect::<Option<_>>()?;
    if fields[1..].iter().any(|field| *field >= 60) {
        return None;
    }
    let seconds = match (days, &fields[..]) {
        (_, [hours, minutes, seconds]) => hours * 3600 + minutes * 60 + seconds,
        (None, [minutes, seconds]) => minutes * 60 + seconds,
        (Some(_), [hours, minutes]) => hours * 3600 + minutes * 60,
        (Some(_), [hours]) => hours * 3600,
        _ => return None,
    };
    let days = days.map_or(Some(0), whole_number)?.checked_mul(86_400)?;
    Some(Duration::from_secs(days.checked_add(seconds)?))
}

fn whole_number(text: &str) -> Option<u64> {
    let digits = Some(text.trim()).filter(|text| text.bytes().all(|byte| byte.is_ascii_digit()));
    digits?.parse().ok().filter(|number| *number <= INDEX_MAX)
}

/// A moment as RFC 3339. A time without an offset is local; a time of day is its next occurrence.
pub fn moment(text: &str) -> Result<String, String> {
    let example = "expected a time such as 22:30, '2030-01-31 08:00', 2030-01-31T08:00:00Z or +10m";
    let moment = moment_after(text.trim(), Local::now()).ok_or(example)?;
    Ok(moment.to_rfc3339())
}

fn moment_after<Z: TimeZone>(text: &str, now: DateTime<Z>) -> Option<DateTime<Z>> {
    let zone = now.timezone();
    let local = |naive: NaiveDateTime| zone.from_local_datetime(&naive).earliest();
    let of_day = |format| NaiveTime::parse_from_str(text, format).ok();
    if let Some(time) = ["%H:%M", "%H:%M:%S"].into_iter().find_map(of_day) {
        let on = |days| local((now.date_naive() + Days::new(days)).and_time(time));
        return (0..3).filter_map(on).find(|moment| *moment > now);
    }
    if let Ok(date) = text.parse::<NaiveDate>() {
        return local(date.and_time(NaiveTime::MIN));
    }
    let spaced = text.replace("UTC", "Z").replacen('T', " ", 1);
    for format in ["%F %H:%M", "%F %H:%M:%S%.f"] {
        if let Ok(naive) = NaiveDateTime::parse_from_str(&spaced, format) {
            return local(naive);
        }

        if let Ok(moment) = DateTime::parse_from_str(&spaced, &format!("{format} %#z")) {
            return Some(moment.with_timezone(&zone));
        }
    }
    let delay = match ["now+", "+", "in "]
        .iter()
        .find_map(|p| text.strip_prefix(p))
    {
        Some(delay) => duration(delay).ok()?,
        None if text == "now" => Duration::ZERO,
        // A mistyped time of day or date must not pass for a delay.
        None if text.contains([':', '-']) => return None,
        None => duration(text).ok()?,
    };
    Some(now + delay)
}

/// `1-200`, `1,5,9`, `0-90:10`, each with an optional `%N`.
pub fn array(text: &str) -> Result<Array, String> {
    let example = "expected indexes such as 1-200, 1,5,9, 0-90:10 or 1-200%20";
    let (list, throttle) = text.split_once('%').unzip();
    let throttle = throttle.map(|n| n.trim().parse().ok().filter(|n| *n > 0).ok_or(example));
    let ranges = list.unwrap_or(text).split(',').map(range);
    let mut ranges: Vec<[u64; 3]> = ranges.collect::<Option<_>>().ok_or(example)?;
    ranges.sort_unstable();
    if ranges.windows(2).any(|pair| pair[0][1] >= pair[1][0]) {
        return Err(format!("the ranges overlap; {example}"));
    }
    let tasks = ranges
        .iter()
        .map(|[first, last, stride]| (last - first) / stride + 1);
    if tasks.sum::<u64>() > ARRAY_TASKS_MAX {
        return Err(format!("an array has at most {ARRAY_TASKS_MAX} tasks"));
    }
    let throttle = throttle.transpose()?;
    Ok(Array { ranges, throttle })
}

fn range(text: &str) -> Option<[u64; 3]> {
    let (bounds, stride) = text.split_once(':').unwrap_or((text, "1"));
    let (first, last) = bounds.split_once('-').unwrap_or((bounds, bounds));
    let (first, last) = (whole_number(first)?, whole_number(last)?);
    let stride = whole_number(stride).filter(|stride| *stride > 0)?;
    Some([first, last - last.checked_sub(first)? % stride, stride])
}

/// `gpu=2`, or `gpu` for one.
pub fn resource(text: &str) -> Result<(String, u64), String> {
    let (name, count) = text.split_once('=').unwrap_or((text, "1"));
    match whole_number(count) {
        Some(count) if !name.is_empty() => Ok((name.into(), count)),
        _ => Err("expected a name and a whole number, such as gpu=1".into()),
    }
}

/// `NAME=VALUE`, or `NAME` for its current value.
pub fn variable(text: &str) -> Result<(String, String), String> {
    match text.split_once('=') {
        Some(("", _)) => Err("expected NAME=VALUE, such as MODE=fast".into()),
        Some((name, value)) => Ok((name.into(), value.into())),
        None => match std::env::var(text) {
            Ok(value) => Ok((text.into(), value)),
            Err(_) => Err(format!("{text} is not set; give a value, as in {text}=1")),
        },
    }
}

pub fn http_path(text: &str) -> Result<String, String> {
    match text.starts_with('/') && text.bytes().all(|byte| byte.is_ascii_graphic()) {
        true => Ok(text.into()),
        false => Err("expected a path without spaces, such as /health".into()),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn sizes_need_a_unit() {
        for text in [
            "4G",
            "4g",
            "4GB",
            "4GiB",
            "4Gi",
            "4 GiB",
            "4096M",
            "4294967296B",
        ] {
            assert_eq!(size(text), Ok(4 << 30), "{text}");
        }
        assert_eq!(size("1.5K"), Ok(1536));
        for text in ["", "512", "G", "-1G", "4X", "1e9", "1..2G", "9999999999T"] {
            assert!(size(text).unwrap_err().contains("4GiB"), "{text}");
        }
    }

    #[test]
    fn durations_take_units_or_a_clock() {
        for text in [
            "90m", "1h30m", "1.5h", "5400s", "01:30:00", "90:00", "0-1:30",
        ] {
            assert_eq!(duration(text), Ok(Duration::from_secs(5400)), "{text}");
        }
        assert_eq!(duration("2-03:00:01"), Ok(Duration::from_secs(183_601)));
        for text in [
            "",
            "90",
            "0s",
            "-5s",
            "1:99:00",
            "1:2:3:4",
            "soon",
            "99999999999999-0",
        ] {
            assert!(duration(text).unwrap_err().contains("90s"), "{text}");
        }
    }

    #[test]
    fn a_time_without_an_offset_is_local() {
        let now = DateTime::parse_from_rfc3339("2030-01-31T12:00:00+02:00").unwrap();
        let at = |text| moment_after(text, now).map(|moment| moment.to_rfc3339());
        for (text, expected) in [
            ("22:30", "2030-01-31T22:30:00"),
            ("08:00:05", "2030-02-01T08:00:05"),
            ("2030-03-01", "2030-03-01T00:00:00"),
            ("2030-03-01 08:00", "2030-03-01T08:00:00"),
            ("2030-03-01T08:00:00Z", "2030-03-01T10:00:00"),
            ("2030-03-01 08:00:00+01", "2030-03-01T09:00:00"),
            ("2030-03-01 08:00 UTC", "2030-03-01T10:00:00"),
            ("+10m", "2030-01-31T12:10:00"),
            ("now+1hour", "2030-01-31T13:00:00"),
            ("5s", "2030-01-31T12:00:05"),
        ] {
            assert_eq!(at(text), Some(format!("{expected}+02:00")), "{text}");
        }
        for text in ["", "25:00", "2030-02-30", "1-2", "later"] {
            assert_eq!(at(text), None, "{text}");
        }
    }

    #[test]
    fn array_ranges_are_sorted_and_bounded() {
        let parsed = array("20-35:10,7,1-3%2").unwrap();
        assert_eq!(parsed.ranges, [[1, 3, 1], [7, 7, 1], [20, 30, 10]]);
        assert_eq!(parsed.throttle, Some(2));
        for text in [
            "", "5-1", "1-", "-1", "a-b", "1-5%0", "1-5:0", "1-5,5", "1,,2",
        ] {
            assert!(array(text).unwrap_err().contains("1-200"), "{text}");
        }
        assert!(array("0-10000000").unwrap_err().contains("at most"));
    }
}
