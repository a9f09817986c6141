//! Time zones, with the same rules as the kernel's. Arrow has an older copy of its own.

use chrono::{DateTime, Datelike, NaiveDateTime, Offset as _, TimeZone as _, Timelike};
use datafusion::arrow::array::timezone::Tz;
use jiff::Timestamp;
use jiff::tz::{AmbiguousOffset, Offset, TimeZone};

pub struct Zone(TimeZone);

impl Zone {
    /// `name` is that of a place, or an offset such as `+02:00`.
    pub fn named(name: &str) -> Option<Self> {
        if !name.starts_with(['+', '-']) {
            return TimeZone::get(name).ok().map(Self);
        }
        let seconds = offset_in_arrow(name.parse().ok()?, 0)?;
        Some(Self(TimeZone::fixed(Offset::from_seconds(seconds).ok()?)))
    }

    /// The offset in seconds east of UTC. None if the clocks show that time twice or never.
    pub fn offset_of_local(&self, local: NaiveDateTime) -> Option<i32> {
        let civil = jiff::civil::DateTime::new(
            local.year().try_into().ok()?,
            local.month() as i8,
            local.day() as i8,
            local.hour() as i8,
            local.minute() as i8,
            local.second() as i8,
            0,
        );
        match self.0.to_ambiguous_timestamp(civil.ok()?).offset() {
            AmbiguousOffset::Unambiguous { offset } => Some(offset.seconds()),
            _ => None,
        }
    }

    /// The offset at a number of seconds since 1970.
    pub fn offset_at(&self, second: i64) -> Option<i32> {
        let time = Timestamp::from_second(second).ok()?;
        Some(self.0.to_offset(time).seconds())
    }
}

/// As [`Zone::offset_at`], by Arrow's rules.
pub fn offset_in_arrow(zone: Tz, second: i64) -> Option<i32> {
    let time = DateTime::from_timestamp(second, 0)?.naive_utc();
    Some(zone.offset_from_utc_datetime(&time).fix().local_minus_utc())
}
