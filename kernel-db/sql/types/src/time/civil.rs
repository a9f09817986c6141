//! The proleptic Gregorian calendar. Years are astronomical: year 0 is 1 BC.

use super::{MICROS_PER_DAY, MICROS_PER_HOUR, MICROS_PER_MINUTE, MICROS_PER_SECOND};

/// The calendar repeats after 400 years, which have this many days.
pub(super) const DAYS_PER_ERA: i64 = 146_097;
/// Days from 0000-03-01 to 1970-01-01.
const EPOCH_SHIFT: i64 = 719_468;

pub(super) const MONTHS: [&str; 12] = [
    "January",
    "February",
    "March",
    "April",
    "May",
    "June",
    "July",
    "August",
    "September",
    "October",
    "November",
    "December",
];
pub(super) const WEEKDAYS: [&str; 7] = [
    "Sunday",
    "Monday",
    "Tuesday",
    "Wednesday",
    "Thursday",
    "Friday",
    "Saturday",
];

/// A date and a time of day, in fields.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Civil {
    pub year: i64,
    pub month: i64,
    pub day: i64,
    /// Microseconds since midnight.
    pub time: i64,
}

impl Civil {
    pub fn date(year: i64, month: i64, day: i64) -> Self {
        Self {
            year,
            month,
            day,
            time: 0,
        }
    }

    pub fn from_days(days: i64) -> Self {
        let shifted = days + EPOCH_SHIFT;
        let (era, day) = (
            shifted.div_euclid(DAYS_PER_ERA),
            shifted.rem_euclid(DAYS_PER_ERA),
        );
        let year = (day - day / 1460 + day / 36_524 - day / 146_096) / 365;
        let since_march = day - (365 * year + year / 4 - year / 100);
        let month = (5 * since_march + 2) / 153;
        let day = since_march - (153 * month + 2) / 5 + 1;
        Self::date(
            year + era * 400 + i64::from(month >= 10),
            (month + 2) % 12 + 1,
            day,
        )
    }

    pub fn from_micros(micros: i64) -> Self {
        Self::shifted(micros, 0)
    }

    /// The local reading of an instant at `offset`. It may lie outside the range of timestamps.
    pub fn shifted(micros: i64, offset: i32) -> Self {
        let time = micros.rem_euclid(MICROS_PER_DAY) + i64::from(offset) * MICROS_PER_SECOND;
        let days = micros.div_euclid(MICROS_PER_DAY) + time.div_euclid(MICROS_PER_DAY);
        Self {
            time: time.rem_euclid(MICROS_PER_DAY),
            ..Self::from_days(days)
        }
    }

    /// Days since 1970-01-01.
    pub fn days(&self) -> i64 {
        let year = self.year - i64::from(self.month <= 2);
        let (era, year) = (year.div_euclid(400), year.rem_euclid(400));
        let since_march = (153 * ((self.month + 9) % 12) + 2) / 5 + self.day - 1;
        era * DAYS_PER_ERA + year * 365 + year / 4 - year / 100 + since_march - EPOCH_SHIFT
    }

    pub fn micros(&self) -> i128 {
        i128::from(self.days()) * i128::from(MICROS_PER_DAY) + i128::from(self.time)
    }

    pub fn is_valid_date(&self) -> bool {
        (1..=12).contains(&self.month) && (1..=self.days_in_month()).contains(&self.day)
    }

    pub fn days_in_month(&self) -> i64 {
        let leap = self.year % 4 == 0 && (self.year % 100 != 0 || self.year % 400 == 0);
        match self.month {
            2 => 28 + i64::from(leap),
            4 | 6 | 9 | 11 => 30,
            _ => 31,
        }
    }

    /// The year as people count it, without its era.
    pub fn year_of_era(&self) -> i64 {
        if self.year > 0 {
            self.year
        } else {
            1 - self.year
        }
    }

    /// The century or millennium (`span` 100 or 1000), negative before Christ.
    pub fn period(&self, span: i64) -> i64 {
        let count = (self.year_of_era() + span - 1) / span;
        if self.year > 0 { count } else { -count }
    }

    /// 0 for Sunday.
    pub fn weekday(&self) -> i64 {
        (self.days() + 4).rem_euclid(7)
    }

    /// 1 for Monday, 7 for Sunday.
    pub fn iso_weekday(&self) -> i64 {
        (self.weekday() + 6) % 7 + 1
    }

    pub fn day_of_year(&self) -> i64 {
        self.days() - Self::date(self.year, 1, 1).days() + 1
    }

    /// The ISO 8601 year and week, which are those of the week's Thursday.
    pub fn iso_week(&self) -> (i64, i64) {
        let thursday = Self::from_days(self.days() + 4 - self.iso_weekday());
        (thursday.year, (thursday.day_of_year() + 6) / 7)
    }

    /// The Monday of week 1 of an ISO 8601 year, in days since 1970.
    pub fn iso_year_start(year: i64) -> i64 {
        let fourth = Self::date(year, 1, 4);
        fourth.days() - fourth.iso_weekday() + 1
    }
}

/// Hours, minutes, and microseconds of the minute. All have the sign of `micros`.
pub(super) fn clock(micros: i64) -> (i64, i64, i64) {
    (
        micros / MICROS_PER_HOUR,
        micros / MICROS_PER_MINUTE % 60,
        micros % MICROS_PER_MINUTE,
    )
}
