//! Text output in the ISO style.

use std::fmt::Write;

use super::civil::clock;
use super::{Civil, MICROS_PER_SECOND, is_finite, is_finite_date, style};

/// `.123456` without trailing zeros; nothing for zero.
pub fn write_fraction(out: &mut String, micros: u32) {
    if micros == 0 {
        return;
    }
    let _ = write!(out, ".{micros:06}");
    out.truncate(out.trim_end_matches('0').len());
}

/// `2026-11-22`.
pub fn write_date(out: &mut String, days: i32) {
    if !is_finite_date(days) {
        return write_infinity(out, days > 0);
    }
    let date = Civil::from_days(days.into());
    write_day(out, &date);
    write_era(out, &date);
}

/// `13:45:06.5`.
pub fn write_time(out: &mut String, micros: i64) {
    let (hour, minute, micros) = clock(micros);
    let _ = write!(
        out,
        "{hour:02}:{minute:02}:{:02}",
        micros / MICROS_PER_SECOND
    );
    write_fraction(out, (micros % MICROS_PER_SECOND) as u32);
}

/// `13:45:06.5+01`.
pub fn write_timetz(out: &mut String, micros: i64, offset: i32) {
    write_time(out, micros);
    write_offset(out, offset, false);
}

/// `2026-11-22 13:45:06.5`.
pub fn write_timestamp(out: &mut String, micros: i64) {
    write_moment(out, micros, None, false);
}

/// A timestamp with time zone in the session's zone: `2026-11-22 13:45:06.5+01`.
pub fn write(out: &mut String, micros: i64) {
    write_moment(out, micros, Some(style::zone().offset_at(micros)), false);
}

/// A timestamp as JSON shows it: `2026-11-22T13:45:06.5`, and `+01:00` if it is `zoned`.
pub fn write_iso_8601(out: &mut String, micros: i64, zoned: bool) {
    write_moment(
        out,
        micros,
        zoned.then(|| style::zone().offset_at(micros)),
        true,
    );
}

fn write_moment(out: &mut String, micros: i64, offset: Option<i32>, iso_8601: bool) {
    if !is_finite(micros) {
        return write_infinity(out, micros > 0);
    }
    let local = Civil::shifted(micros, offset.unwrap_or(0));
    write_day(out, &local);
    out.push(if iso_8601 { 'T' } else { ' ' });
    write_time(out, local.time);
    if let Some(offset) = offset {
        write_offset(out, offset, iso_8601);
    }
    write_era(out, &local);
}

/// `+01`, `+05:30` or `+00:53:28`.
pub(super) fn write_offset(out: &mut String, offset: i32, always_minutes: bool) {
    let (sign, size) = (if offset < 0 { '-' } else { '+' }, offset.unsigned_abs());
    let _ = write!(out, "{sign}{:02}", size / 3600);
    if always_minutes || !size.is_multiple_of(3600) {
        let _ = write!(out, ":{:02}", size / 60 % 60);
    }
    if !size.is_multiple_of(60) {
        let _ = write!(out, ":{:02}", size % 60);
    }
}

fn write_day(out: &mut String, date: &Civil) {
    let _ = write!(
        out,
        "{:04}-{:02}-{:02}",
        date.year_of_era(),
        date.month,
        date.day
    );
}

fn write_era(out: &mut String, date: &Civil) {
    if date.year <= 0 {
        out.push_str(" BC");
    }
}

fn write_infinity(out: &mut String, positive: bool) {
    out.push_str(if positive { "infinity" } else { "-infinity" });
}
